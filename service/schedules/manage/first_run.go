package manage

import (
	"slices"
	"time"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
)

// firstRun is a new schedule's first run that precedes its record, so that no period has it.
type firstRun struct {
	timing              *spec.Timing
	at, written, offset int64
	// unsure is true if compaction may have removed an earlier record, so that the schedule only looks new,
	// or if release 1.1.0 may have skipped the run.
	unsure bool
}

// isWaiting reports whether a runner is still to write the run. r may be nil.
func (r *firstRun) isWaiting(p *partition, now int64) bool {
	switch {
	case r == nil:
		return false
	case p.progress == nil:
		return now-r.written <= spec.Day.Milliseconds() && !r.timing.MissesFirstStart(r.written, now)
	}
	return r.offset >= p.progress.Offsets.First
}

// history is like version.history. r and progress may be nil.
func (r *firstRun) history(progress *spec.WrittenRuns, maxMissed int) (last, skipped int64) {
	if r == nil || r.unsure || progress == nil || r.offset < progress.Offsets.Began || r.offset >= progress.Offsets.First ||
		r.timing.MissesFirstStart(r.written, progress.Began) {
		return 0, 0
	}
	skips := func(d spec.Downtime) bool {
		return r.written > d.From && r.written <= d.To && r.timing.SkipsFirstRun(r.written, d.To, maxMissed)
	}
	if slices.ContainsFunc(progress.Downtimes, skips) {
		return 0, 1
	}
	return r.at, 0
}

// checkFirstRuns returns ErrConflict if the preview shows a new schedule's first run that has since become too old to be sent.
func (p *Plan) checkFirstRuns(now time.Time) error {
	for _, c := range p.Changes {
		if s := &c.Schedule; c.beginsWithStart() && now.Sub(s.NextRuns[0]) > s.firstAge {
			return conflictf("the first run of the schedule %.100q is now over %s old and would not be sent, so nothing was written: choose a later start",
				s.Name, duration(s.firstAge))
		}
	}
	return nil
}

// beginsWithStart reports whether the change writes a schedule that counts as new, has a start, and has a run to come.
func (c Change) beginsWithStart() bool {
	s := &c.Schedule
	return (c.Action == create || c.Action == "change") && s.firstAge != 0 && !s.Start.IsZero() && len(s.NextRuns) > 0
}

// RunsAtOnce reports whether the change writes a new schedule whose first run has passed, and is sent now.
func (c Change) RunsAtOnce() bool {
	return c.beginsWithStart() && !c.Schedule.NextRuns[0].After(wall.Now())
}
