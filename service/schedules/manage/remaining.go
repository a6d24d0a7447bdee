package manage

import (
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/cron/spec"
)

// Remaining counts the runs that were scheduled before a change took effect, and that jitter has delayed beyond it. They are
// pending records by then, so the change does not stop them.
type Remaining struct {
	Runs  int64     `json:"runs"`  // an upper bound: some may have been skipped or cancelled
	Until time.Time `json:"until"` // when the last is due
}

// String implements fmt.Stringer.
func (r *Remaining) String() string {
	return fmt.Sprintf("up to %s still sent, because of jitter, until %s", human.Plural(r.Runs, "earlier run is", "earlier runs are"), r.Until.Format(runLayout))
}

// add returns the sum of r, which may be nil, and further runs.
func (r *Remaining) add(runs int64, until time.Time) *Remaining {
	switch {
	case runs == 0:
		return r
	case r == nil:
		return &Remaining{runs, until}
	case r.Until.After(until):
		until = r.Until
	}
	return &Remaining{r.Runs + runs, until}
}

// Remaining returns the sum over all changes, or nil if no run remains.
func (p *Plan) Remaining() (sum *Remaining) {
	for _, c := range p.Changes {
		if c.Remaining != nil {
			sum = sum.add(c.Remaining.Runs, c.Remaining.Until)
		}
	}
	return sum
}

// countRemaining sets Change.Remaining for changes that are written at the given time.
func (p *Plan) countRemaining(now int64) {
	for i := range p.Changes {
		c := &p.Changes[i]
		c.Remaining = nil
		for _, v := range c.replaced {
			runs, lastDue := v.remaining(p.topic.partitions[v.partition].progress, now)
			c.Remaining = c.Remaining.add(runs, safejson.Time(lastDue).UTC())
		}
	}
}

// remaining counts the delayed runs of this version and of the earlier ones.
func (v *version) remaining(progress *spec.Progress, now int64) (runs, lastDue int64) {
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
