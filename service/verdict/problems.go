package verdict

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/figures"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/targets"
)

// followFromOutage lists the degraded reasons that a Kafka outage can cause. While no broker answers, they are
// symptoms of the outage instead of separate problems.
var followFromOutage = []string{
	scheduler.DegradedFetch, scheduler.DegradedCommit, scheduler.DegradedLease, scheduler.DegradedPayload, scheduler.DegradedBarrier,
	forward.DegradedLane, deadletter.DegradedUnread, targets.ReasonState,
}

// IsOverdue reports whether a record has been due for longer than monitor.LateAfter.
func IsOverdue(t status.Totals) bool { return t.Overdue > 0 && t.OverdueFor > monitor.LateAfter }

// IsLate reports whether over 1 % of a period's records were later than monitor.LateAfter.
func IsLate(p figures.Period) bool { return p.P99.Bound > monitor.LateAfter }

// degraded returns one problem for each degraded reason.
func degraded(v *status.View) (problems []Problem) {
	troubles := slices.Clip(v.Troubles)
	for _, m := range reporting(v) {
		// If counting the dead letters fails, report the store as unavailable. The DLQ service itself notices only at its next
		// write.
		reported := func(t status.Trouble) bool { return t.Member == m.Name && t.Reason == deadletter.DegradedStore }
		if d := m.Report.DeadLetters; d != nil && d.Err != "" && !slices.ContainsFunc(troubles, reported) {
			troubles = append(troubles, status.Trouble{Member: m.Name, Reason: deadletter.DegradedStore, Detail: d.Err})
		}
	}
	index := map[string]int{}
	for _, t := range troubles {
		if _, known := index[t.Reason]; !known {
			e := explain(t.Reason)
			index[t.Reason] = len(problems)
			problems = append(problems, Problem{Severity: e.severity, Title: e.title, Reason: t.Reason, Remedy: e.remedy, Link: e.link})
		}
		problems[index[t.Reason]].add(Part{t.Member, t.Subject, t.Detail})
	}
	return problems
}

// lateness returns the problems about records that are overdue, are being reloaded after a start or rebalance, or were sent late.
// It checks each member too, because a busy group's 99th percentile can hide one member whose records are all late.
func lateness(v *status.View) (problems []Problem) {
	t := v.Totals
	list := func(p Problem, inGroup bool, has func(*status.Member) bool) {
		for _, m := range reporting(v) {
			if has(m) {
				p.on(m.Name)
			}
		}
		if inGroup || p.Members != nil {
			problems = append(problems, p)
		}
	}
	list(Problem{
		Severity: Bad, Link: toTargets,
		Title: human.Plural(t.Overdue, "record is", "records are") + " overdue, the oldest by " + human.Duration(t.OverdueFor.Round(time.Second)),
		Remedy: "Fix the other problems first. If there are none, records fall due faster than the brokers accept them. " +
			"The list of targets shows whose records wait.",
	}, IsOverdue(t), func(m *status.Member) bool { return IsOverdue(m.Totals) })

	title := fmt.Sprintf("%s reading pending records again, %s done", human.Plural(t.Rebuilding, "partition is", "partitions are"), human.Percent(t.RebuildShare))
	if t.RebuildLeft >= time.Second {
		title += ", about " + human.Duration(t.RebuildLeft.Round(time.Second)) + " left"
	}
	list(Problem{
		Severity: Warn, Title: title, Link: toPartitions,
		Remedy: "This rebuild follows a start or a rebalance. Until it ends, the counts are incomplete, and overdue records may wait. Do not restart: it would begin again.",
	}, t.Rebuilding > 0, func(m *status.Member) bool { return m.Totals.Rebuilding > 0 })

	list(Problem{
		Severity: Warn, Link: toTargets,
		Title: "Over 1 % of the records of the last minute were more than " + human.Duration(monitor.LateAfter) + " late",
		Remedy: "This is expected after downtime, a pause or a rate limit, and clears by itself. " +
			"Otherwise look for slow brokers, a CPU limit or a failing target.",
	}, IsLate(v.Recent), func(m *status.Member) bool { return IsLate(m.Report.Recent) })
	return problems
}

func wasLate(v *status.View) bool {
	return IsLate(v.Recent) || slices.ContainsFunc(reporting(v), func(m *status.Member) bool { return IsLate(m.Report.Recent) })
}

// limits returns the notices about paused and rate-limited targets. It lists a rate limit only if records were sent late in the
// last minute. Otherwise every short burst would make the notice appear and vanish again.
func limits(v *status.View, trusted bool) []Problem {
	limited := Problem{
		Severity: Info, Title: "Due records wait for a rate limit", Link: toTargets,
		Remedy: "If they fall due faster than the limit allows, raise the rate in `targets.limits`.",
	}
	if _, n := v.Stored.Tenants.Counts(); n > 0 {
		limited.Title += ", or for a paused tenant"
	}
	waiting := map[string]int{}
	late := wasLate(v)
	for i := range v.Targets {
		t := &v.Targets[i]
		waiting[t.Name] = t.Limited
		if !t.Paused && t.Limited > 0 && late {
			limited.add(Part{Subject: t.Name, Detail: dueRecordsWait(t.Limited)})
		}
	}
	paused := Problem{
		Severity: Warn, Title: human.Plural(len(v.Pauses), "target is", "targets are") + " paused", Link: toTargets,
		Remedy: "Records wait until the target is resumed, and the source's retention still applies.",
	}
	for _, target := range slices.Sorted(maps.Keys(v.Pauses)) {
		pause := v.Pauses[target]
		detail := dueRecordsWait(waiting[target]) + "; paused " + human.Relative(pause.Since.Sub(v.Now))
		if trusted && pause.By != "" {
			detail += " by " + pause.By
		}
		if trusted && pause.Reason != "" {
			detail += ": " + pause.Reason
		}
		paused.add(Part{Subject: target, Detail: detail})
	}
	return affecting(paused, limited)
}

func dueRecordsWait(n int) string { return human.Plural(n, "due record waits", "due records wait") }

// affecting keeps only the problems that list at least one affected partition, target or member.
func affecting(problems ...Problem) []Problem {
	return slices.DeleteFunc(problems, func(p Problem) bool { return p.Parts == nil })
}

// OpenDeadLetters returns the highest count of open dead letters that any process reports, or nil if none reports a count. The
// counts are not added up, because every process's store reads the same dead-letter topics.
func OpenDeadLetters(v *status.View) (most *status.DeadLetters) {
	for _, m := range reporting(v) {
		if d := m.Report.DeadLetters; d != nil && d.Err == "" && (most == nil || d.Open > most.Open) {
			most = d
		}
	}
	return most
}

func deadLetters(v *status.View) []Problem {
	behind := Problem{
		Severity: Warn, Link: toLetters, Title: "Dead letters are missing from the count",
		Remedy: "They wait in their topics. If this lasts, check the health of every DLQ service.",
	}
	for _, m := range reporting(v) {
		if d := m.Report.DeadLetters; d != nil && d.Behind != "" { // Only lag is listed here; a failure to read dead letters is already a degraded reason.
			behind.add(Part{Member: m.Name, Detail: d.Behind})
		}
	}
	problems := affecting(behind)
	if d := OpenDeadLetters(v); d != nil && d.Open > 0 {
		problems = append(problems, Problem{
			Severity: Info, Link: toLetters,
			Title:  human.Plural(d.Open, "dead letter is", "dead letters are") + " open, in " + human.Plural(d.Groups, "error group"),
			Remedy: "Fix the cause, then replay, resolve or discard them.",
		})
	}
	return problems
}

// serviceDown returns a warning if the DLQ service has died.
func serviceDown(v *status.View) []Problem {
	p := Problem{
		Severity: Warn, Link: toMembers, Title: "The DLQ service has stopped reporting, without a clean stop",
		Remedy: "Dead letters wait in their topics, and no webhook reports them. Read its log, and start `scheduler dlq run` again.",
	}
	for _, m := range processes(v) {
		if m.Down {
			p.add(Part{Member: m.Name, Detail: m.Why})
		}
	}
	return affecting(p)
}

// deletedSources returns a note about the recently deleted source topics. Records that were lost with them are a degraded reason.
func deletedSources(v *status.View) []Problem {
	var topics []string
	for i := range v.Partitions {
		if v.Partitions[i].RecentlyDeleted {
			topics = append(topics, v.Partitions[i].Topic)
		}
	}
	topics = slices.Compact(topics)
	note := Problem{
		Severity: Info, Link: toPartitions, Title: human.Plural(len(topics), "source topic was", "source topics were") + " deleted",
		Remedy: "If that was intended, do nothing. This note ends within 10 minutes.",
	}
	for _, topic := range topics {
		note.add(Part{Subject: topic})
	}
	return affecting(note)
}
