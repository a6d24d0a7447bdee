// Package verdict evaluates the health of the scheduler's consumer group: whether records are on time, and if not, what to do.
// The console, "scheduler status" and GET /v1/group all show its result. It has no state and reads no clock.
package verdict

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
)

// Severity says how bad a problem is. Its value is also a CSS class.
type Severity string

// The severities, worst first. A known problem (Bad, Warn) ranks above missing information (Unknown).
const (
	Bad     Severity = "bad"  // records are late, blocked or at risk now
	Warn    Severity = "warn" // an operator should investigate
	Unknown Severity = "unknown"
	Info    Severity = "info"
	OK      Severity = "ok"
)

var worstFirst = []Severity{Bad, Warn, Unknown, Info, OK}

func (s Severity) rank() int { return slices.Index(worstFirst, s) }

func worse(a, b Severity) Severity { return worstFirst[min(a.rank(), b.rank())] }

// Name returns the word for s in commands and the API.
func (s Severity) Name() string {
	return cmp.Or(map[Severity]string{Bad: "critical", Warn: "warning", Info: "note"}[s], string(s))
}

// Observer holds what the calling process knows besides the members' reports. A CLI command sets only Trusted.
type Observer struct {
	Trusted bool // the user may see who paused a target and why, and a target's errors
	Kafka   monitor.Contact
	Now     time.Time // the local time, for comparison with Kafka.Last; View.Now may be the brokers' time
}

// Verdict is the group's health: a headline and the current problems.
type Verdict struct {
	Headline
	Problems []Problem // worst first
	// Consequences are the problems that are only symptoms of a Kafka outage.
	Consequences []Problem
}

// Headline is the summary of the group's health, such as "Records are on time".
type Headline struct {
	Severity Severity
	Title    string
	Text     Prose
	Cause    string // the text of the underlying error, if any
}

// Problem is one thing that is wrong or unknown, on any number of members.
type Problem struct {
	Severity Severity
	Title    string
	Reason   string // the degraded reason, as in /readyz and the metrics; empty for other problems
	Remedy   Prose
	Link     Link
	Members  []string // the names of the affected members; empty if the problem concerns the whole group
	Parts    []Part
	More     int // the number of affected partitions, targets or members left out of Parts
}

// Part is a partition, a target or a member that a problem affects. Its text comes from the members' status reports.
type Part struct {
	Member  string `json:"member,omitempty"`
	Subject string `json:"subject,omitempty"`
	Detail  string `json:"detail,omitempty"`
}

// maxParts is how many affected partitions, targets or members one Problem lists in detail.
const maxParts = 3

func (p *Problem) add(part Part) {
	p.on(part.Member)
	if len(p.Parts) < maxParts {
		p.Parts = append(p.Parts, part)
	} else {
		p.More++
	}
}

func (p *Problem) on(member string) {
	if i, found := slices.BinarySearch(p.Members, member); !found && member != "" {
		p.Members = slices.Insert(p.Members, i, member)
	}
}

// Prose is a message in which backquotes mark code. It never comes from a record or a report.
type Prose string

// Span is a piece of Prose.
type Span struct {
	Text string
	Code bool
}

// Spans splits the text at its backquotes.
func (p Prose) Spans() (spans []Span) {
	for i, text := range strings.Split(string(p), "`") {
		spans = append(spans, Span{text, i%2 == 1})
	}
	return spans
}

// Judge evaluates the health of the group, or of the one member that v is narrowed to. The severity is never OK while the state
// of any member or partition is unknown.
func Judge(v *status.View, o Observer) Verdict {
	var out Verdict
	for _, p := range degraded(v) {
		if o.Kafka.Lost && slices.Contains(followFromOutage, p.Reason) {
			out.Consequences = append(out.Consequences, p)
		} else {
			out.Problems = append(out.Problems, p)
		}
	}
	out.Problems = slices.Concat(out.Problems, lateness(v), limits(v, o.Trusted), malformedSources(v), deadLetters(v), deletedSources(v),
		missingTopics(v), exhaustedRetries(v), misspellings(v), schedules(v), refusedRecords(v), payloadCaches(v), loweredBudgets(v))
	out.Problems = slices.Concat(out.Problems, repeatRisks(v), differentPartitioners(v))
	if !o.Kafka.Lost {
		out.Problems = append(out.Problems, serviceDown(v)...)
	}
	var down bool
	if out.Headline, down = unavailable(v, o); !down {
		out.Problems = slices.Concat(notReady(v), out.Problems, unreadable(v))
	}
	if !o.Kafka.Lost && !v.Loading {
		out.Problems = slices.Concat(out.Problems, gaps(v), ignoredPauses(v), pausedTenants(v, o.Trusted))
	}
	slices.SortStableFunc(out.Problems, func(a, b Problem) int { return a.Severity.rank() - b.Severity.rank() })
	worst := OK
	if len(out.Problems) > 0 && out.Problems[0].Severity != Info {
		worst = out.Problems[0].Severity
	}
	if !down {
		out.Headline = working(v, worst)
	}
	out.Severity = worse(out.Severity, worst)
	if !isComplete(v) {
		out.Severity = worse(out.Severity, Unknown)
	}
	return out
}

// isComplete reports whether v has a current report for every member and partition. If v is narrowed to a DLQ service, which owns
// no partitions, only that service's report is needed.
func isComplete(v *status.View) bool {
	if m := v.Member(v.Selected); v.Selected != "" && isService(m) {
		return m.State == status.Reporting && !v.Loading && v.Unreachable == ""
	}
	return v.Complete()
}

// Member returns a severity and a few words about one member or service of v, for a table of members.
func Member(v *status.View, m *status.Member) (Severity, string) {
	switch {
	case m.Down:
		return Warn, string(m.State)
	case m.State == status.Silent && (v.Local != "" || v.Unreachable != "" || v.Loading): // The reports cannot be read here, so the member may be fine.
		return Unknown, "unknown"
	case m.State != status.Reporting:
		return Unknown, string(m.State)
	}
	severity := OK
	text := "healthy"
	note := func(s Severity, why string) {
		if s.rank() < severity.rank() {
			severity = s
			text = why
		}
	}
	if r, is := readinessOf(m.Report); is {
		note(r.severity, r.short)
	}
	if IsOverdue(m.Totals) {
		note(Bad, "late")
	}
	for _, t := range v.Troubles {
		if t.Member == m.Name {
			note(explain(t.Reason).severity, "degraded")
		}
	}
	if m.Totals.Rebuilding > 0 {
		note(Warn, "rebuilding")
	}
	if IsLate(m.Report.Recent) {
		note(Warn, "was late")
	}
	return severity, text
}

// reporting returns the members and services whose reports are current.
func reporting(v *status.View) (all []*status.Member) {
	for _, m := range processes(v) {
		if m.State == status.Reporting {
			all = append(all, m)
		}
	}
	return all
}

// processes returns the group members and DLQ services in v. If v is narrowed to one of them (v.Selected), it returns only that
// one.
func processes(v *status.View) (all []*status.Member) {
	if v.Selected != "" {
		return []*status.Member{v.Member(v.Selected)}
	}
	for _, list := range [][]status.Member{v.Members, v.Services} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}
