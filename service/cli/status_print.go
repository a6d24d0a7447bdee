package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/targets"
	"delay-scheduler/service/verdict"
)

const (
	statusTargets = 10 // the most targets that "scheduler status" prints; "targets list" prints all
	statusNames   = 5  // the most names that one line lists
)

// statusPage builds the text of "scheduler status". Its methods escape control characters in their arguments.
type statusPage struct {
	strings.Builder
	width int
}

func formatStatus(d *verdict.Document, width int, line pending.CommandLine) string {
	p := &statusPage{width: width}
	p.paragraph("", strings.ToUpper(d.Verdict)+": "+d.Title)
	p.paragraph("", d.Text)
	p.paragraph("  ", d.Cause)
	for _, problem := range d.Problems {
		p.problem(problem)
	}
	p.figures(d)
	p.targets(d)
	_ = printTenantBacklogs(p, d.TenantBacklogs, line) // A Builder does not fail.
	p.members(d.Members)
	return p.String()
}

func (p *statusPage) paragraph(indent, text string) {
	for line := range strings.Lines(terminal.Wrap(text, max(p.width-len(indent), 20))) {
		fmt.Fprintln(p, indent+strings.TrimSuffix(line, "\n"))
	}
}

func (p *statusPage) problem(d verdict.ProblemDocument) {
	title := d.Severity + ": " + d.Title
	if d.Reason != "" {
		title += " (" + d.Reason + ")"
	}
	fmt.Fprintln(p)
	p.paragraph("", title)
	unnamed := d.Members
	for _, part := range d.Parts {
		unnamed = slices.DeleteFunc(slices.Clone(unnamed), func(m string) bool { return m == part.Member })
		where := part.Subject
		if part.Member != "" {
			where += " on " + part.Member
		}
		p.paragraph("  ", strings.Join(slices.DeleteFunc([]string{where, part.Detail}, func(s string) bool { return s == "" }), ": "))
	}
	var rest []string
	if d.More > 0 {
		rest = append(rest, "and "+human.Count(d.More)+" more")
	}
	if len(unnamed) > 0 {
		rest = append(rest, "on "+human.List(unnamed, statusNames))
	}
	p.paragraph("  ", strings.Join(rest, ", also "))
	p.paragraph("  ", "fix: "+d.Remedy)
}

func (p *statusPage) figures(d *verdict.Document) {
	fmt.Fprintln(p)
	field := func(name, value string) { fmt.Fprintf(p, "%-14s%s\n", name, terminal.Escape(value)) }
	field("group", d.Group+", at "+terminal.Timestamp(d.Time))
	if d.Member != "" {
		field("member", d.Member)
	}
	if t := d.Totals; t != nil {
		pending := human.Count(t.Pending) + " in " + human.Plural(t.Partitions, "partition")
		if n := len(d.Uncovered); n > 0 {
			pending += "; unknown in " + human.Count(n) + " more"
		}
		field("pending", pending)
		if t.Overdue > 0 {
			field("overdue", human.Count(t.Overdue)+", the oldest by "+human.Duration(seconds(t.OldestOverdue)))
		}
		if t.Held > 0 {
			field("held", human.Count(t.Held))
		}
		field("due", formatDue(d.Due))
		a := d.LastMinute
		field("last minute", fmt.Sprintf("%s forwarded (%s/s), %s dead-lettered by the scheduler itself", human.Count(a.Forwarded), human.Rate(a.ForwardedPerSecond), human.Count(a.DeadLettered)))
		if a.P99 != nil {
			field("lateness", "median "+formatLateness(a.P50)+", p99 "+formatLateness(a.P99))
		}
	}
	if d.OpenDeadLetters != nil {
		field("dead letters", human.Count(d.OpenDeadLetters)+" open")
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// formatDue says how many records are due now, and within a minute, an hour and a day. It omits a period that adds no record. The
// histogram's buckets are aligned to the clock, so the hour can lack a minute, and the day an hour.
func formatDue(d *verdict.Due) string {
	var parts []string
	if d.Now > 0 {
		parts = append(parts, human.Count(d.Now)+" now")
	}
	periods := []string{"1 min", "about 1 h", "about 1 day"}
	listed := 0
	for i, r := range []verdict.Range{d.Minute, d.Hour, d.Day} {
		if r.Total <= listed {
			continue
		}
		listed = r.Total
		part := human.Count(r.Total) + " within " + periods[i]
		if r.Estimated {
			part += " (estimated)"
		}
		parts = append(parts, part)
	}
	if d.Day.Later > 0 {
		later := " later"
		if listed == 0 {
			later = " in about 1 day or later"
		}
		parts = append(parts, human.Count(d.Day.Later)+later)
	}
	return cmp.Or(strings.Join(parts, ", "), "nothing")
}

func formatLateness(l *verdict.Lateness) string {
	switch {
	case l == nil:
		return "-"
	case l.Above:
		return "> " + human.Duration(seconds(l.Seconds))
	}
	return "<= " + human.Duration(seconds(l.Seconds))
}

// targets prints the failing and paused targets first, and then those with the largest backlogs.
func (p *statusPage) targets(d *verdict.Document) {
	if len(d.Targets) == 0 {
		return
	}
	rank := func(t verdict.Target) int { return slices.Index([]bool{t.Failure != "", t.Paused, true}, true) }
	sorted := slices.Clone(d.Targets)
	slices.SortStableFunc(sorted, func(a, b verdict.Target) int {
		return cmp.Or(rank(a)-rank(b), b.Waiting-a.Waiting, b.Pending-a.Pending)
	})
	var rows, notes [][]string
	for _, t := range sorted[:min(len(sorted), statusTargets)] {
		otherwise := "active"
		if t.Missing {
			otherwise = "missing"
		}
		rows = append(rows, []string{t.Name, cmp.Or(t.State(t.Paused), otherwise), human.Count(t.Pending), human.Count(t.Waiting)})
		notes = append(notes, targetNotes(t.Status, d.Time))
	}
	fmt.Fprintln(p)
	_ = terminal.AnnotatedTable(p, []string{"TARGET", "STATE", "PENDING", "DUE"}, rows, notes) // A Builder does not fail.
	if n := len(sorted) - len(rows); n > 0 {
		fmt.Fprintln(p, "and", human.Count(n), "more: see scheduler targets list")
	}
}

// targetNotes returns the lines that follow a target's row in a table.
func targetNotes(s targets.Status, now time.Time) (notes []string) {
	if len(s.FailingOn) > 0 {
		note := "fails on " + human.List(s.FailingOn, statusNames)
		if len(s.Partitions) > 0 {
			note += ", in partition " + human.List(s.Partitions, statusNames)
		}
		notes = append(notes, note)
	}
	if s.LastError != "" {
		notes = append(notes, "last error, "+human.Relative(min(s.LastErrorAt.Sub(now), 0))+": "+s.LastError)
	}
	return notes
}

func (p *statusPage) members(members []verdict.MemberDocument) {
	if len(members) == 0 {
		return
	}
	var rows, notes [][]string
	for _, m := range members {
		state := m.Summary
		partitions := human.Count(m.Assigned)
		pending := "-"
		overdue := "-"
		rate := "-"
		p99 := "-"
		age := "-"
		if m.Role == verdict.RoleDLQ {
			state += " (DLQ service)"
			partitions = "-"
		}
		if m.Totals != nil {
			pending = human.Count(m.Totals.Pending)
			overdue = human.Count(m.Totals.Overdue)
			rate = human.Rate(m.LastMinute.ForwardedPerSecond)
			p99 = formatLateness(m.LastMinute.P99)
		}
		if m.ReportAge != nil {
			age = human.Relative(-seconds(*m.ReportAge))
		}
		rows = append(rows, []string{m.Name, state, partitions, pending, overdue, rate, p99, age, cmp.Or(m.Version, "-")})
		notes = append(notes, nil)
		if len(m.Truncated) > 0 {
			notes[len(notes)-1] = []string{"its report leaves out " + strings.Join(m.Truncated, ", ")}
		}
	}
	fmt.Fprintln(p)
	_ = terminal.AnnotatedTable(p, []string{"MEMBER", "STATE", "PARTITIONS", "PENDING", "OVERDUE", "SENT/S", "P99", "REPORT", "VERSION"}, rows, notes) // A Builder does not fail.
}
