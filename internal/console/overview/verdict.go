package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"delay-scheduler/deadletter"
	"delay-scheduler/forward"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/targets"
	"delay-scheduler/scheduler"
)

// maxParts is how many affected partitions or targets one problem lists.
const maxParts = 3

// followFromOutage lists the health problems that a Kafka outage can cause. While no broker answers, the overview shows them as
// symptoms of the outage instead of as separate problems.
var followFromOutage = []string{
	scheduler.DegradedFetch, scheduler.DegradedCommit, scheduler.DegradedLease, scheduler.DegradedPayload, scheduler.DegradedBarrier,
	forward.DegradedLane, deadletter.DegradedUnread, targets.ReasonState,
}

// verdict is the summary at the top of the overview: a headline and the current problems.
type verdict struct {
	headline
	Problems []problem // worst first
	// Consequences are the problems that are only symptoms of a Kafka outage.
	Consequences []problem
}

type headline struct {
	Severity severity
	Title    string
	Text     prose
	Cause    string // the text of the underlying error, if any
}

type problem struct {
	Severity severity
	Title    string
	Reason   string // the degraded reason, as in /readyz and the metrics; empty for other problems
	Remedy   prose
	Link     link
	Parts    []part
	More     int // the number of affected partitions or targets left out of Parts
}

// part is a partition or a target topic that a problem affects.
type part struct{ Subject, Detail string }

func (p *problem) add(subject, detail string) {
	if len(p.Parts) < maxParts {
		p.Parts = append(p.Parts, part{subject, detail})
	} else {
		p.More++
	}
}

// prose is a message of the console, in which backquotes mark code. It never comes from a record.
type prose string

type span struct {
	Text string
	Code bool
}

// Spans splits the text at its backquotes.
func (p prose) Spans() (spans []span) {
	for i, text := range strings.Split(string(p), "`") {
		spans = append(spans, span{text, i%2 == 1})
	}
	return spans
}

func judge(s *State, t totals, trusted bool) verdict {
	var v verdict
	for _, p := range degraded(s) {
		if s.Kafka.Lost && slices.Contains(followFromOutage, p.Reason) {
			v.Consequences = append(v.Consequences, p)
		} else {
			v.Problems = append(v.Problems, p)
		}
	}
	if s.Scheduler != nil {
		v.Problems = slices.Concat(v.Problems, lateness(s.Scheduler, t), limits(s.Scheduler, t, s.Now, trusted))
	}
	if d := s.DeadLetters; d != nil && d.Ingest.State == deadletter.IngestBehind { // A failing ingest is already among the degraded reasons.
		v.Problems = append(v.Problems, problem{
			Severity: warn, Link: toLetters, Title: "Dead letters are missing from the count", Parts: []part{{Detail: d.Ingest.Detail}},
			Remedy: "They wait in their topics. If this lasts, check the health of every DLQ service.",
		})
	}
	if d := s.DeadLetters; d != nil && d.Open > 0 {
		v.Problems = append(v.Problems, problem{
			Severity: info, Link: toLetters,
			Title:  web.Plural(d.Open, "dead letter is", "dead letters are") + " open, in " + web.Plural(d.Groups, "error group"),
			Remedy: "Fix the cause, then replay, resolve or discard them.",
		})
	}
	order := []severity{bad, warn, info}
	slices.SortStableFunc(v.Problems, func(a, b problem) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	worst := good
	if len(v.Problems) > 0 {
		worst = v.Problems[0].Severity
	}
	var down bool
	switch v.headline, down = unavailable(s); {
	case down:
	case s.DLQOnly:
		v.headline = dlqHeadline(worst)
	default:
		v.headline = timeliness(s.Scheduler, t, worst)
	}
	return v
}

func degraded(s *State) (problems []problem) {
	troubles := s.Troubles
	// Treat a failed count of dead letters as a store outage. The DLQ service may not report one yet: it notices only on a write.
	reported := slices.ContainsFunc(troubles, func(t scheduler.Trouble) bool { return t.Reason == deadletter.DegradedStore })
	if d := s.DeadLetters; d != nil && d.Err != nil && !reported {
		troubles = append(slices.Clip(troubles), scheduler.Trouble{Reason: deadletter.DegradedStore, Detail: d.Err.Error()})
	}
	for _, t := range troubles {
		i := slices.IndexFunc(problems, func(p problem) bool { return p.Reason == t.Reason })
		if i < 0 {
			e := explain(t.Reason)
			i, problems = len(problems), append(problems, problem{Severity: e.severity, Title: e.title, Reason: t.Reason, Remedy: e.remedy, Link: e.link})
		}
		problems[i].add(t.Subject, t.Detail)
	}
	return problems
}

// IsOverdue reports whether a record has been due for longer than monitor.LateAfter.
func (t totals) IsOverdue() bool { return t.Overdue > 0 && t.OverdueFor > monitor.LateAfter }

func (s *Scheduler) late() bool { return s.Activity.Recent.P99.Bound > monitor.LateAfter }

func lateness(s *Scheduler, t totals) (problems []problem) {
	if t.IsOverdue() {
		problems = append(problems, problem{
			Severity: bad, Link: toTargets,
			Title: web.Plural(t.Overdue, "record is", "records are") + " overdue, the oldest by " + web.Duration(t.OverdueFor),
			Remedy: "Fix the other problems on this page first. If there are none, records fall due faster than the brokers accept them. " +
				"Targets shows whose records wait.",
		})
	}
	if t.Rebuilding > 0 {
		title := fmt.Sprintf("%s reading pending records again, %s done", web.Plural(t.Rebuilding, "partition is", "partitions are"), web.Percent(t.RebuildShare))
		if t.RebuildLeft >= time.Second {
			title += ", about " + web.Duration(t.RebuildLeft.Round(time.Second)) + " left"
		}
		problems = append(problems, problem{
			Severity: warn, Title: title, Link: toPartitions,
			Remedy: "This rebuild follows a start or a rebalance. Until it ends, the counts on this page are incomplete. Do not restart: it would begin again.",
		})
	}
	if s.late() {
		problems = append(problems, problem{
			Severity: warn, Link: toTargets,
			Title: "Over 1 % of the records of the last minute were more than " + web.Duration(monitor.LateAfter) + " late",
			Remedy: "This is expected after downtime, a pause or a rate limit, and clears by itself. " +
				"Otherwise look for slow brokers, a CPU limit or a failing target.",
		})
	}
	return problems
}

// limits returns the overview's notices about paused and rate-limited targets. A rate limit is listed only while records are late.
// Otherwise each short burst would make its notice appear and vanish between page refreshes.
func limits(s *Scheduler, t totals, now time.Time, trusted bool) (problems []problem) {
	paused := problem{
		Severity: warn, Title: web.Plural(len(s.Pauses), "target is", "targets are") + " paused", Link: toTargets,
		Remedy: "Records wait until the target is resumed, and the source's retention still applies.",
	}
	for _, target := range slices.Sorted(maps.Keys(s.Pauses)) {
		pause := s.Pauses[target]
		detail := web.Plural(t.limited[target], "due record waits", "due records wait") + "; paused " + web.Relative(pause.Since.Sub(now))
		if trusted && pause.By != "" {
			detail += " by " + pause.By
		}
		if trusted && pause.Reason != "" {
			detail += ": " + pause.Reason
		}
		paused.add(target, detail)
	}
	limited := problem{
		Severity: info, Title: "Due records wait for a rate limit", Link: toTargets,
		Remedy: "If they fall due faster than the limit allows, raise the rate in `targets.limits`.",
	}
	for _, target := range slices.Sorted(maps.Keys(t.limited)) {
		if _, is := s.Pauses.Of(target); !is && t.limited[target] > 0 && s.late() {
			limited.add(target, web.Plural(t.limited[target], "due record waits", "due records wait"))
		}
	}
	return slices.DeleteFunc([]problem{paused, limited}, func(p problem) bool { return p.Parts == nil })
}
