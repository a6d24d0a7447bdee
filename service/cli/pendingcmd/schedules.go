package pendingcmd

import (
	"fmt"
	"io"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/schedules/manage"
)

const notChecked = "Schedules were not checked: "

// printSchedules prints each schedule with its next run, or with why it has none.
func printSchedules(w io.Writer, found *pending.Schedules) {
	if found.NotChecked != "" {
		fmt.Fprintln(w, terminal.Escape(notChecked+found.NotChecked))
	}
	for _, d := range found.Deletions {
		by := "by a producer at " + terminal.Timestamp(d.At)
		if d.Change != nil {
			by = detail.Change(*d.Change)
		}
		fmt.Fprintln(w, terminal.Escape("Its schedule in "+d.Topic+" was deleted "+by))
	}
	for _, s := range found.Sample {
		line := fmt.Sprintf("Schedule %s in %s", s.Name, s.Topic)
		if s.Problem == "" {
			line += ": " + s.When + " to " + s.Target
		}
		fmt.Fprintf(w, "%s\n  %s\n", terminal.Escape(line), terminal.Escape(scheduleState(&s)))
	}
	if more := found.More(); more > 0 {
		fmt.Fprintf(w, "and %s more\n", human.Count(more))
	}
	_ = terminal.Lines(w, found.Warnings...)
}

func scheduleState(s *pending.Schedule) string {
	switch {
	case s.Pause != nil:
		return s.PauseLabel() + " " + detail.Change(*s.Pause)
	case s.IsPaused():
		return "paused by its producer"
	case s.Problem != "":
		return "invalid: " + s.Problem
	case s.NextRun.IsZero():
		return s.State + ", with no next run"
	}
	return "next run " + terminal.When(s.NextRun, wall.Now())
}

// printMatching prints the schedules that a search matches, and the command that lists them.
func printMatching(w io.Writer, found *pending.Schedules, list string) {
	if found.IsEmpty() {
		return
	}
	fmt.Fprintln(w)
	printSchedules(w, found)
	if found.Any() {
		fmt.Fprintf(w, "%s. To list, run:\n  %s\n", human.Plural(found.Matched, "schedule matches", "schedules match"), terminal.EscapeN(list, len(list)))
	}
}

// printUncancelled prints the schedules that a cancel leaves, and how to delete them.
func printUncancelled(w io.Writer, found *pending.Schedules) {
	if found.IsEmpty() {
		return
	}
	fmt.Fprintln(w)
	printSchedules(w, found)
	if !found.Any() {
		return
	}
	fmt.Fprintf(w, "%s. A cancel deletes no schedule, and stops none of its later runs.\n", human.Plural(found.Matched, "schedule matches", "schedules match"))
	if len(found.DeleteCommands) > 0 {
		fmt.Fprintln(w, "To delete, run:")
	}
	for _, line := range found.DeleteCommands {
		fmt.Fprintln(w, " ", terminal.EscapeN(line, len(line)))
	}
}

// printRuns prints the totals of the schedules' runs, unless runs is nil.
func printRuns(w io.Writer, runs *pending.Runs, now time.Time) {
	if runs != nil && runs.NotChecked == "" {
		line := human.Plural(runs.Count, "run of a schedule", "runs of schedules")
		if runs.Capped {
			line = "at least " + line
		}
		fmt.Fprintf(w, "%s before %s (not counted as pending)\n", line, terminal.When(runs.Before, now))
	}
	_ = terminal.Lines(w, runNotes(runs)...)
}

// runNotes says why the count of runs is missing or too low. runs may be nil.
func runNotes(runs *pending.Runs) (notes []string) {
	if runs == nil {
		return nil
	}
	if runs.NotChecked != "" {
		notes = append(notes, notChecked+runs.NotChecked)
	}
	if runs.Capped {
		notes = append(notes, "The count of runs is capped at "+human.Plural(manage.MaxFound, "schedule")+": narrow it with --source, --target or another filter.")
	}
	if runs.Unreadable != "" {
		notes = append(notes, runs.Unreadable)
	}
	return notes
}
