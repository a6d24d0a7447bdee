package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
)

// Sum computes Totals, Forecast, Targets and the other group-wide fields from Members, Services, Partitions and Uncovered. A view
// that comes from a Source is already summed.
func (v *View) Sum() {
	v.sumPartitions()
	v.Forecast = figures.NewForecast(v.Now)
	v.Pauses = state.Pauses{}
	v.Troubles = nil
	v.History = nil
	v.Forecast.Partitions = len(v.Partitions) + len(v.Uncovered)
	v.Forecast.Incomplete = len(v.Uncovered)
	targets := targetSet{}
	var recent []figures.Period
	for _, m := range slices.Concat(v.Members, v.Services) {
		if m.State != Reporting || m.Report == nil {
			continue
		}
		r := m.Report
		for _, t := range r.Troubles {
			v.Troubles = append(v.Troubles, Trouble{m.Name, t.Reason, t.Subject, t.Detail})
		}
		if r.DLQOnly {
			continue
		}
		recent = append(recent, r.Recent)
		maps.Copy(v.Pauses, r.Pauses)
		targets.addFailures(&m)
		// A report's backlogs and forecast are totals over all its partitions. Skip them if one of those partitions has moved to
		// another member, because that partition's records would be counted twice.
		whole := m.Totals.Partitions == len(r.Partitions)
		if whole {
			targets.addBacklogs(r)
		}
		if whole && r.Forecast != nil {
			addForecast(v.Forecast, r.Forecast, r.At.Add(m.Age))
		} else if m.Totals.Partitions > 0 {
			v.Forecast.Incomplete += m.Totals.Partitions
			v.Forecast.TargetsEstimated = true
		}
	}
	v.Recent = sumPeriods(recent, v.Now)
	v.listTargets(targets)
	slices.SortStableFunc(v.Troubles, func(a, b Trouble) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Subject, b.Subject))
	})
	switch {
	case v.history == nil:
	case v.Selected == "":
		v.History = v.points("")
	case v.Members[0].Report != nil:
		v.History = v.points(v.Members[0].Report.reporter())
	}
}

// points returns the chart points of one process, or of all if only is empty. The history is kept on the machine's clock, so
// that a step of the test clock does not empty the charts.
func (v *View) points(only string) []Point {
	points := v.history.points(only, v.Now.Add(-v.ahead))
	for i := range points {
		points[i].End = points[i].End.Add(v.ahead)
	}
	return points
}

func (v *View) sumPartitions() {
	v.Totals = Totals{}
	byID := map[string]*Member{}
	for i := range v.Members {
		m := &v.Members[i]
		byID[m.ID] = m
		m.Assigned = 0
		m.Totals = Totals{}
		if m.State == Reporting && m.Report != nil {
			m.Totals.Used = m.Report.Used
			m.Totals.Budget = m.Report.Budget
			v.Totals.Used += m.Report.Used
			v.Totals.Budget += m.Report.Budget
		}
	}
	for i := range v.Partitions {
		p := &v.Partitions[i]
		v.Totals.add(p)
		if m := byID[p.Owner]; m != nil {
			m.Totals.add(p)
			m.Assigned++
		}
	}
	for _, p := range v.Uncovered {
		if m := byID[p.Owner]; m != nil {
			m.Assigned++
		}
	}
}

func (t *Totals) add(p *Partition) {
	t.Partitions++
	t.Pending += p.Pending
	t.Overdue += p.Overdue
	t.Limited += p.Limited
	t.AtRisk += p.AtRisk
	t.OverdueFor = max(t.OverdueFor, p.OverdueFor)
	if p.Rebuilding {
		t.Rebuilding++
		t.RebuildShare += (p.RebuildShare - t.RebuildShare) / float64(t.Rebuilding)
		t.RebuildLeft = max(t.RebuildLeft, p.RebuildLeft)
	}
	if p.Held != nil {
		t.Holds++
		t.Held += p.Held.Records
	}
	if p.MarginKnown && (!t.MarginKnown || p.Margin < t.Margin) {
		t.Margin = p.Margin
		t.MarginKnown = true
	}
}

// addForecast adds a member's counts of pending records by due time to the group's counts. now is the present time by the
// member's clock. Records that have fallen due since the member counted them are left out, because they were most likely sent.
func addForecast(sum, f *figures.Forecast, now time.Time) {
	passed := 0
	for i, n := range f.Minute.Counts {
		if _, end := f.Minute.Bounds(i); !end.After(now) {
			passed += n
		}
	}
	sum.Incomplete += f.Incomplete
	sum.Pending += max(f.Pending-passed, 0)
	sum.Due += f.Due
	sum.TargetsEstimated = sum.TargetsEstimated || f.TargetsEstimated
	for k, from := range f.Ranges() {
		to := sum.Ranges()[k]
		skip := passed
		to.Later += from.Later
		to.Estimated = to.Estimated || from.Estimated
		shift := int(from.Start.Sub(to.Start) / to.Step)
		for i, n := range from.Counts {
			skipped := min(n, skip)
			n -= skipped
			skip -= skipped
			if at := max(i+shift, 0); at < len(to.Counts) {
				to.Counts[at] += n
			} else {
				to.Later += n
			}
		}
	}
}

type targetSet map[string]*Target

func (s targetSet) get(name string) *Target {
	if s[name] == nil {
		s[name] = &Target{Name: name}
	}
	return s[name]
}

func (s targetSet) addBacklogs(r *Report) {
	for target, n := range r.Limited {
		s.get(target).Limited += n
	}
	if r.Forecast != nil {
		for _, b := range r.Forecast.Targets {
			t := s.get(b.Target)
			t.Pending += b.Pending
			t.Waiting += b.Waiting
		}
	}
}

func (s targetSet) addFailures(m *Member) {
	for i := range m.Report.Lanes {
		s.addLane(m, &m.Report.Lanes[i])
	}
	for _, o := range m.Report.Outages {
		t := s.get(o.Target)
		before := cmp.Or(t.Outage, &monitor.Outage{})
		if before.Out {
			o.Out = true
			o.Since = before.Since
			o.Share = max(o.Share, before.Share)
		}
		o.Waiting += before.Waiting
		t.Outage = &o
		t.FailingOn = append(t.FailingOn, m.Name)
	}
}

func (s targetSet) addLane(m *Member, lane *forward.LaneStatus) {
	name, partition, isolated := strings.Cut(lane.Target, "/")
	t := s.get(name)
	if at := lane.LastErrorAt; at != nil && at.After(t.LastErrorAt) {
		t.LastError = lane.LastError
		t.LastErrorAt = *at
	}
	if lane.Error == "" {
		return
	}
	if lane.State != "parked" && lane.Error != lane.LastError { // The error is still occurring, as when a broker does not answer, so it gets the time of the report.
		t.LastError = lane.Error
		t.LastErrorAt = m.Report.At
	}
	t.FailingOn = append(t.FailingOn, m.Name)
	switch {
	case isolated:
		t.Partitions = append(t.Partitions, partition)
	case t.Failing == nil || lane.Since.Before(t.Failing.Since):
		t.Failing = lane
	}
}

func (v *View) listTargets(targets targetSet) {
	for name := range v.Pauses {
		targets.get(name)
	}
	for name := range v.Stored.Pauses {
		if v.Ignoring(name) != nil {
			targets.get(name)
		}
	}
	v.Targets = make([]Target, 0, len(targets))
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		t := targets[name]
		_, t.Paused = v.Pauses.Of(name)
		t.PauseIgnoredBy = v.Ignoring(name)
		slices.SortFunc(t.Partitions, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
		t.Partitions = slices.Compact(t.Partitions)
		t.FailingOn = slices.Compact(t.FailingOn)
		v.Targets = append(v.Targets, *t)
		if t.Pending > 0 {
			v.Forecast.Targets = append(v.Forecast.Targets, figures.Backlog{Target: name, Pending: t.Pending, Waiting: t.Waiting})
		}
	}
}
