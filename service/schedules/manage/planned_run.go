package manage

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

// forLayout prints a run's time as Request.For reads it.
const forLayout = "2006-01-02T15:04:05.999Z07:00"

// plannedRun is a time in a schedule's calendar, with the version that it belongs to.
type plannedRun struct {
	at      time.Time
	version *version
	// objection says why the run was not meant to be sent, and warning what is uncertain about it.
	objection, warning string
}

// runFinder takes the versions of one schedule in the order of its log, and finds their runs in the period (after, upTo].
type runFinder struct {
	after, upTo int64
	zone        *time.Location
	parser      spec.Parser

	current   *version // nil while the schedule is deleted or invalid
	from      int64    // when current took effect
	covered   int64    // the time up to which earlier versions decide the runs
	compacted bool     // current is the oldest version in a log that has lost records

	runs           []plannedRun // the first two
	before, behind int64        // the nearest runs outside the period, or 0
}

// findPlannedRun returns the one run that Request.For selects among the versions that led to v. The runner has finished with it.
func (s *Service) findPlannedRun(ctx context.Context, p *Plan, v *version) (*plannedRun, error) {
	f, err := newRunFinder(p.request.For, v.Zone)
	if err != nil {
		return nil, invalidf("the time of the run %w", err)
	}
	part := p.topic.partitions[v.partition]
	if err := s.readVersions(ctx, p.topic, part, v.Name, f); err != nil {
		return nil, err
	}
	switch {
	case len(f.runs) == 0:
		return nil, invalidf("the schedule has no run at %.60q in %s%s", p.request.For, f.zone, f.nearest())
	case len(f.runs) > 1:
		return nil, invalidf("the schedule has several runs at %.60q: give one, such as %s or %s",
			p.request.For, f.runs[0].at.Format(forLayout), f.runs[1].at.Format(forLayout))
	}
	run := &f.runs[0]
	at := run.at.UnixMilli()
	switch progress := part.progress; {
	case at > p.now:
		return nil, invalidf("the run of %s is still to come: give a time that has passed", run.at.Format(runLayout))
	case progress == nil || at > progress.Time || run.version.offset >= progress.Offsets.First:
		return nil, invalidf("no scheduler has committed the run of %s yet, so one may still send it: check that a scheduler is running (scheduler status), and try again",
			run.at.Format(runLayout))
	}
	return run, nil
}

func newRunFinder(text, zoneName string) (*runFinder, error) {
	zone, err := calendar.Zone(zoneName)
	if err != nil {
		return nil, err
	}
	text = strings.TrimSpace(text)
	typed, isText := notation.ReadTime(text)
	if isText && !typed.HasDate() {
		return nil, fmt.Errorf("is %q, which has no date: add one, as in 2026-12-24 10:00", text)
	}
	from, err := notation.Instant(text, wall.Now().In(zone), notation.Today)
	if err != nil {
		return nil, err
	}
	below := from.Add(time.Millisecond)
	if isText {
		below = typed.End(from)
	}
	return &runFinder{after: from.UnixMilli() - 1, upTo: below.UnixMilli() - 1, zone: zone}, nil
}

// readVersions passes a schedule's versions to f. It keeps none, because an application may write one at every start.
func (s *Service) readVersions(ctx context.Context, t *topic, part *partition, name string, f *runFinder) error {
	bounds, err := s.admin.Bounds(ctx, t.name)
	if err != nil {
		return err
	}
	log := &partition{index: part.index, whole: keepAll, end: part.end, progress: part.progress}
	s.reset(t, log)
	err = s.read(ctx, t.name, part.index, bounds[part.index].Start, part.end, func(rec *delay.Record) {
		if string(rec.Key) != name {
			log.records++
			return
		}
		f.take(log, rec)
	})
	f.end()
	return err
}

// take applies the schedule's next record to log.
func (f *runFinder) take(log *partition, rec *delay.Record) {
	old := log.versions[string(rec.Key)]
	_, _ = log.apply(rec) // A refused change leaves the old version in force.
	if v := log.versions[string(rec.Key)]; v != old {
		f.replace(v, rec.Timestamp)
	}
}

// end lets the last version apply for ever.
func (f *runFinder) end() { f.replace(nil, math.MaxInt64) }

// replace ends the current version with a record that was appended at the time written. next is nil for a deletion.
func (f *runFinder) replace(next *version, written int64) {
	until := max(written, f.from)
	if next != nil {
		until = max(until, min(next.from, written+spec.Notice.Milliseconds())) // as in the runner
	}
	if v := f.current; v != nil {
		f.collect(v, until)
		if v.Start <= until {
			f.covered = max(f.covered, min(until, cmp.Or(v.End, until)))
		}
	}
	f.compacted = next != nil && next.forgotten && f.from == 0
	f.from = until
	f.current = nil
	if next != nil && next.timing != nil {
		f.current = next
	}
}

// collect takes the runs of v up to the time until. They may precede its record, if no other version covers that time.
func (f *runFinder) collect(v *version, until int64) {
	unpaused := v.Definition
	unpaused.Paused = false
	_, timing, err := f.parser.Parse(recordOf(unpaused.Record("")))
	if err != nil {
		return
	}
	since := f.covered
	if v.first != nil && v.first.offset == v.offset {
		since = min(since, v.first.at-1)
	}
	if at, ok := timing.Last(since, min(f.after, until)); ok {
		f.before = max(f.before, at)
	}
	if at, ok := timing.Next(max(since, f.upTo)); ok && at <= until && f.behind == 0 {
		f.behind = at
	}
	at, ok := timing.Next(max(since, f.after))
	for ; ok && at <= min(f.upTo, until) && len(f.runs) < 2; at, ok = timing.Next(at) {
		if len(f.runs) == 0 || f.runs[0].at.UnixMilli() != at {
			f.runs = append(f.runs, f.judge(v, timing, at))
		}
	}
}

func (f *runFinder) judge(v *version, timing *spec.Timing, at int64) plannedRun {
	run := plannedRun{at: time.UnixMilli(at).In(f.zone), version: v}
	written := time.UnixMilli(v.written).In(f.zone).Format(runLayout)
	first, _ := timing.Next(v.Start - 1)
	older := "the run is older than its schedule, which was written on " + written
	switch {
	case v.Paused:
		run.objection = "the schedule was paused then"
	case at > f.from:
	case f.compacted:
		run.objection = "compaction may have removed the version of that time, so the run would have the value of the oldest one, written on " + written
	case v.Start != 0 && at == first:
		run.warning = older
	default:
		run.objection = older
	}
	return run
}

// nearest names the runs around the period, for the end of an error.
func (f *runFinder) nearest() string {
	var times []string
	for _, at := range []int64{f.before, f.behind} {
		if at != 0 {
			times = append(times, time.UnixMilli(at).In(f.zone).Format(forLayout))
		}
	}
	if times == nil {
		return ""
	}
	return ": the nearest is at " + strings.Join(times, " or ")
}

// contentDifferences names the fields that reach a run, and in which two records of a schedule differ.
func contentDifferences(a, b *delay.Record) string {
	reachesNoRun := func(field string) bool { return !slices.Contains([]string{"target", "value", "headers"}, field) }
	return strings.Join(slices.DeleteFunc(differences(a, b), reachesNoRun), ", ")
}
