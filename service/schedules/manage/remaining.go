package manage

import (
	"context"
	"errors"
	"math"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cluster/state"
)

var errNoProgress = errors.New("no commit says which of the past runs are written")

// unsentCounter combines the pending runs that a search has found with the runs that the runner has yet to write.
type unsentCounter struct {
	limits       config.Schedules
	topic        *topic
	now          int64
	found        FoundRuns
	pauses       state.Pauses
	searchFailed bool

	crons spec.Counter
}

// count sets the counts of each change. After an error, some may be too low.
func (u *unsentCounter) count(ctx context.Context, changes []*Change) (err error) {
	pending := map[string]unsent{}
	for run, record := range u.found.Pending {
		pending[run.Name] = pending[run.Name].plus(u.ofPending(record))
	}
	for _, c := range changes {
		var sum, estimate unsent
		if c.searched {
			sum = pending[c.current().Name]
			delete(pending, c.current().Name) // A name in two partitions can have two changes.
		}
		if c.searched && c.Action == Trigger {
			sum = sum.plus(u.ofPending(PendingRun{Due: u.now, Target: c.current().Target}))
		}
		for _, v := range c.replaced {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
				break
			}
			if !c.stops() || !c.searched || u.searchFailed {
				estimate = estimate.plus(jittered(v.remaining(u.topic.partitions[v.partition].progress, u.now)))
			}
			if c.stops() && !u.topic.stopped {
				runs, known := u.unwritten(v)
				sum = sum.plus(runs)
				if !known {
					err = errNoProgress
				}
			}
		}
		if estimate.later > sum.later { // Both may have the same runs.
			sum.later = 0
			sum = sum.plus(estimate)
		}
		c.setUnsent(sum)
	}
	return err
}

func (u *unsentCounter) ofPending(r PendingRun) unsent {
	if r.Due > u.now {
		return unsent{later: 1, until: r.Due, retry: r.Retry, jitter: r.Jittered}
	}
	if _, paused := u.pauses.Of(r.Target); paused {
		return unsent{paused: 1}
	}
	return unsent{due: 1}
}

// unwritten counts the runs that the runner is still to write, although the change comes too late for them.
func (u *unsentCounter) unwritten(v *version) (sum unsent, known bool) {
	part := u.topic.partitions[v.partition]
	written := u.found.LastWritten[v.Name] // The source can be ahead of the commit.
	add := func(t *spec.Timing, at int64) {
		if due := t.Due(v.Name, at); due > u.now {
			sum = sum.plus(jittered(1, due))
		} else {
			sum.unwritten++
		}
	}
	if v.first.isWaiting(part, u.now) && v.first.at > written {
		add(v.first.timing, v.first.at)
	}
	p := part.progress
	if p == nil {
		return sum, !v.hasPastRun(u.now)
	}
	written = max(written, p.Time)
	if p.Step != nil && spec.Hash(v.Name) <= p.Step.Hash {
		written = max(written, p.Step.Until)
	}
	isDowntime := u.now-p.Time > u.limits.MissedAfter.Milliseconds()
	until := u.now
	kept := 0
	for _, period := range slices.Backward(v.periods) {
		keep := math.MaxInt32
		if isDowntime {
			keep = max(period.timing.Missed().Keeps(u.limits.MaxMissed)-kept, 0)
		}
		for _, at := range u.crons.Between(period.timing, max(period.since, written), until, keep).Last {
			add(period.timing, at)
			kept++
		}
		until = min(until, period.since)
	}
	if v.timing != nil { // The change may also come too late for these.
		sum = sum.plus(jittered(v.timing.Delayed(v.Name, max(written, u.now), u.now+spec.Notice.Milliseconds(), u.now)))
	}
	forgottenRuns := v.forgotten && len(v.periods) > maxPeriods && until > written
	return sum, !forgottenRuns
}

func (v *version) hasPastRun(now int64) bool {
	return slices.ContainsFunc(v.periods, func(p period) bool {
		if p.timing == nil {
			return false
		}
		at, ok := p.timing.Next(p.since)
		return ok && at <= now
	})
}

func jittered(runs, lastDue int64) unsent {
	return unsent{later: runs, until: lastDue, jitter: runs > 0}
}

// remaining counts the delayed runs of this version and of the earlier ones. It goes by their times alone, so some may have
// been skipped or cancelled.
func (v *version) remaining(progress *spec.WrittenRuns, now int64) (runs, lastDue int64) {
	if progress == nil {
		return 0, 0
	}
	if r := v.first; r != nil {
		runs, lastDue = r.timing.Delayed(v.Name, r.at-1, r.at, now)
	}
	until := now + spec.Notice.Milliseconds()
	for _, period := range slices.Backward(v.periods) {
		if period.timing != nil {
			n, due := period.timing.Delayed(v.Name, max(period.since, progress.Began), until, now)
			runs += n
			lastDue = max(lastDue, due)
		}
		until = period.since + spec.Notice.Milliseconds()
	}
	return runs, lastDue
}
