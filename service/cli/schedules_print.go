package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/schedules/manage"
)

// previewedSchedules is how many changed schedules a preview prints with their next run times. Further schedules are
// printed without them.
const previewedSchedules = 20

func runTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format("Mon 2006-01-02 15:04:05 MST")
}

func lastRun(s *manage.Schedule) string {
	if s.LastRunUnknown {
		return "unknown"
	}
	return runTime(s.LastRun)
}

func refusedNote(s *manage.Schedule) string {
	if s.RefusedChange == nil {
		return ""
	}
	return "this is the last valid version; " + s.RefusedChange.String()
}

func duplicateNote(s *manage.Schedule) string {
	if s.AlsoIn == nil {
		return ""
	}
	return fmt.Sprintf("also in partitions %v, so it runs more than once: set it again to keep one", s.AlsoIn)
}

func printSchedules(w io.Writer, list *manage.Listing) error {
	if len(list.Schedules) == 0 {
		return terminal.Lines(w, "no schedules")
	}
	var rows, notes [][]string
	for _, s := range list.Schedules {
		next := "-"
		if len(s.NextRuns) > 0 {
			next = runTime(s.NextRuns[0])
		}
		rows = append(rows, []string{s.Topic, s.Name, s.State, s.When(), cmp.Or(s.Target, "-"), cmp.Or(lastRun(&s), "-"), next, human.Count(s.Skipped)})
		notes = append(notes, scheduleNotes(&s))
	}
	err := terminal.AnnotatedTable(w, []string{"TOPIC", "NAME", "STATE", "WHEN", "TARGET", "LAST RUN", "NEXT RUN", "SKIPPED"}, rows, notes)
	printMoreSchedules(w, list)
	return err
}

func scheduleNotes(s *manage.Schedule) []string {
	return slices.DeleteFunc([]string{s.Problem, refusedNote(s), s.Warning, duplicateNote(s)}, func(text string) bool { return text == "" })
}

func printMoreSchedules(w io.Writer, list *manage.Listing) {
	if list.Next != "" {
		fmt.Fprintf(w, "\n%d of %s; --limit 0 lists all\n", len(list.Schedules), human.Plural(list.Matched, "schedule"))
	}
}

func printSchedulesCSV(w io.Writer, list *manage.Listing) error {
	var rows [][]string
	for _, s := range list.Schedules {
		var next time.Time
		if len(s.NextRuns) > 0 {
			next = s.NextRuns[0]
		}
		rows = append(rows, []string{
			s.Topic, s.Name, s.State, s.Cron, s.Every, s.Zone, s.Target, terminal.CSVTime(s.LastRun), terminal.CSVTime(next),
			strconv.FormatInt(s.Skipped, 10), strings.Join(scheduleNotes(&s), "; "),
		})
	}
	return terminal.CSV(w, []string{"topic", "name", "state", "cron", "every", "zone", "target", "last_run", "next_run", "skipped", "notes"}, rows)
}

func printSchedule(w io.Writer, s *manage.Schedule, triggers manage.Triggers) error {
	fields := [][2]string{
		{"topic", fmt.Sprintf("%s, partition %d", s.Topic, s.Partition)},
		{"warning", duplicateNote(s)},
		{"state", s.State},
		{"problem", s.Problem},
		{"problem", refusedNote(s)},
		{"warning", s.Warning},
		{"when", s.When()},
		{"in words", s.Words},
		{"target", s.Target},
		{"start", runTime(s.Start)},
		{"end", runTime(s.End)},
		{"jitter", s.Jitter},
		{"missed", s.Missed},
		{"file", s.File},
		{"last run", cmp.Or(lastRun(s), "none")},
		{"skipped runs", human.Count(s.Skipped)},
	}
	for _, e := range s.Changes {
		fields = append(fields, [2]string{e.Action, detail.Change(e)})
	}
	detail.Fields(w, fields)
	fmt.Fprintln(w, "\nnext runs")
	printRuns(w, s)
	fmt.Fprintln(w, "\ntriggers")
	for _, run := range triggers.Runs {
		fmt.Fprintln(w, " ", terminal.Escape("for "+runTime(run.ScheduleTime)+", "+detail.Change(run.Change)))
	}
	if len(triggers.Runs) == 0 {
		fmt.Fprintln(w, "  none found")
	}
	fmt.Fprintf(w, "  %s\n\n", terminal.Escape(triggers.Searched))
	return detail.Record(w, &recordview.Shown{KeyText: s.Name}, s.Value, s.Headers)
}

func printRuns(w io.Writer, s *manage.Schedule) {
	if len(s.NextRuns) == 0 {
		fmt.Fprintf(w, "  no runs (%s)\n", s.State)
	}
	for _, t := range s.NextRuns {
		fmt.Fprint(w, "  ", runTime(t))
		if s.Zone != "UTC" {
			fmt.Fprint(w, "   ", runTime(t.UTC()))
		}
		fmt.Fprintln(w)
	}
}

func printSchedulePlan(w io.Writer, p *manage.Plan) {
	for i, c := range p.Changes {
		s := new(c.Previewed())
		line := fmt.Sprintf("%s %s: %s to %s", c.Action, s.Name, s.When(), cmp.Or(s.Target, "-"))
		if c.Fields != nil {
			line += "; changed: " + strings.Join(c.Fields, ", ")
		}
		fmt.Fprintln(w, terminal.Escape(line))
		for _, d := range c.Differences {
			fmt.Fprintln(w, " ", terminal.Escape(d.String()))
		}
		if s.Words != "" {
			fmt.Fprintln(w, " ", s.Words)
		}
		for _, note := range c.Unsent().Notes {
			fmt.Fprintln(w, " ", note)
		}
		if i >= previewedSchedules {
			continue
		}
		switch {
		case !c.For.IsZero():
			fmt.Fprintf(w, "  the run of %s now, and then:\n", runTime(c.For))
		case c.Action == manage.Trigger:
			fmt.Fprintln(w, "  one extra run now, and then:")
		case c.Action == manage.Pause && len(s.NextRuns) > 0:
			fmt.Fprintln(w, "  these and later runs will not be sent, until it is resumed:")
		case c.Action == manage.Delete && len(s.NextRuns) > 0:
			fmt.Fprintln(w, "  these and all later runs will not be sent:")
		}
		printRuns(w, s)
	}
	for _, why := range p.NeedsForce {
		fmt.Fprintln(w, terminal.Escape("needs --force: "+why))
	}
	for _, left := range p.Left {
		fmt.Fprintln(w, "the prune leaves", terminal.Escape(left))
	}
	fmt.Fprintf(w, "%s: %s, %s unchanged\n", p.Topic, human.Plural(len(p.Changes), "change"), human.Count(p.Unchanged))
}

func printScheduleOutcome(w io.Writer, p *manage.Plan) {
	switch {
	case !p.Written:
		fmt.Fprintln(w, "nothing was written")
		return
	case p.Changes[0].Action == manage.Trigger:
		fmt.Fprintln(w, "the run was written")
	default:
		fmt.Fprintf(w, "written; it applies to every run that is scheduled %v or more from now\n", spec.Notice)
		if slices.ContainsFunc(p.Changes, (*manage.Change).RunsAtOnce) {
			fmt.Fprintln(w, "a new schedule's first run that has passed is sent now")
		}
	}
	unsent := p.Unsent()
	if len(unsent.Notes) > 0 {
		fmt.Fprintf(w, "%s: to stop them, use scheduler pending cancel --key NAME\n", unsent)
	}
	if unsent.Advice != "" {
		fmt.Fprintln(w, unsent.Advice)
	}
}
