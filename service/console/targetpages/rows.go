package targetpages

import (
	"cmp"
	"time"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/targets"
)

type row struct {
	targets.Target

	Reported        status.Target // zero if no member reports a backlog or an error
	DeadLettersOnly bool          // the topic is a dead-letter topic or no source may send to it, so it cannot be paused

	ignoredBy []string
}

// IgnoredBy names the members that do not obey the target's pause.
func (r *row) IgnoredBy() string { return scope.Names(r.ignoredBy) }

// Troubled reports whether the target is paused or failing. A rate limit does not count.
func (r *row) Troubled() bool {
	return r.Paused || r.Reported.Outage != nil || r.Reported.Failing != nil || r.Reported.Partitions != nil
}

// NextTry returns when the scheduler will next try to send to a failing target. It is nil if the status report gives no such
// time, or the time has passed.
func (r *row) NextTry() *time.Time {
	if at := r.Reported.Failing.NextProbe; at != nil && at.After(wall.Now()) {
		return at
	}
	return nil
}

// FailingOn names the members whose sends to the target fail.
func (r *row) FailingOn() string { return scope.Names(r.Reported.FailingOn) }

// Limited reports whether records wait for the rate limit.
func (r *row) Limited() bool { return r.Rate > 0 && r.Reported.Waiting > 0 && !r.Troubled() }

// DrainTime returns the minimum time needed to send the waiting records at the rate limit.
func (r *row) DrainTime() time.Duration {
	if r.Rate == 0 {
		return 0
	}
	const century = 100 * 365 * 24 * time.Hour // A longer time could overflow.
	return time.Duration(min(float64(r.Reported.Waiting)/r.PerSecond(), century.Seconds()) * float64(time.Second))
}

type table struct {
	Scope    *scope.Scope
	Rows     []*row
	Warnings []string
	// Known is false if no scheduler has a current status report. Complete is false if some members or partitions are not
	// counted, so that the rows may miss records or failures.
	Known, Complete bool
	Problem         *problem // why there are no rows
}

// readTable builds one row for each target topic, from the members' status reports, the pauses and the rate limits. The last
// argument names further targets that must get a row.
func (p *pages) readTable(r *web.Request, also ...string) table {
	s := scope.Of(r, p.group)
	t := table{Scope: s, Known: s.Known(), Complete: s.Gap() == ""}
	d := p.directory()
	switch {
	case s.Kafka.Lost:
		t.Problem = &problem{
			Title: "Kafka does not answer", Text: cmp.Or(s.Kafka.Why, "no broker has answered in the last seconds"),
			Fix: "Stored pauses stay in force. " + checkKafka,
		}
		return t
	case d == nil:
		t.Problem = &problem{Title: "This process is starting", Fix: "The targets appear in a moment."}
		return t
	}
	reported := make(map[string]status.Target, len(s.Targets))
	for _, target := range s.Targets {
		reported[target.Name] = target
		also = append(also, target.Name)
	}
	list, err := d.List(r.Context(), also)
	if err != nil && len(s.Targets) == 0 {
		t.Problem = &problem{Title: "The pauses are not known yet", Text: err.Error(), Fix: "If this lasts, run scheduler check, which names the fix."}
		return t
	}
	if err != nil { // Show at least the targets in the members' status reports, so that failing targets stay visible.
		list.Warnings = []string{"idle targets and rate limits are not shown: " + err.Error()}
		for _, target := range s.Targets {
			list.Targets = append(list.Targets, targets.Target{Name: target.Name, Exists: true})
		}
	}
	t.Warnings = list.Warnings
	if s.Stored.Denied && t.Warnings == nil {
		t.Warnings = []string{"a pause is not in force on this member, and may not be shown: " + s.Stored.Err}
	}
	for _, target := range list.Targets {
		if pause, is := s.Pauses.Of(target.Name); is && t.Warnings != nil && !target.Paused { // This process may have failed to read the pauses, so use those that the members report.
			target.Paused = true
			target.Pause = &pause
		}
		t.Rows = append(t.Rows, &row{Target: target, Reported: reported[target.Name], ignoredBy: s.Ignoring(target.Name), DeadLettersOnly: !d.Pausable(target.Name)})
	}
	return t
}
