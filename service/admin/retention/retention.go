// Package retention changes retention.ms of a source without losing a pending record. It keeps no state between calls.
//
// Kafka applies a lower value at once, so the retention of a source with carry is lowered in steps. Carry means that the
// scheduler appends a new copy of each pending record that is older than half of the retention. Each step goes low enough to
// make the scheduler copy the oldest record, but not so low that Kafka could delete it first.
package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
)

// Unlimited is the retention of a topic without a time limit.
const Unlimited time.Duration = -time.Millisecond

// Longest is the highest retention or margin that can be asked for. It keeps sums from overflowing.
const Longest = 36500 * 24 * time.Hour

const (
	pollInterval = time.Second
	alterTimeout = 30 * time.Second
)

// DefaultMargin returns the default safety margin to add to the shortest retention that a source needs. With carry it is an hour,
// enough to act on an alert. Without carry it is a week, so that records survive a scheduler outage of that length.
func DefaultMargin(carry bool) time.Duration {
	if carry {
		return time.Hour
	}
	return 7 * 24 * time.Hour
}

// Facts describe a source topic's retention and its pending records at one moment.
type Facts struct {
	Carry     bool
	CarryAuto bool // it counts as no carry: auto leaves old records in place, so no step would make a lower retention safe
	Retention time.Duration
	Segment   time.Duration // segment.ms, or 0 if not reported
	Age       time.Duration // the age of the oldest pending record, or 0 if there is none
	Delay     time.Duration // the longest planned or pending delay; set only without carry
	// Unsafe is the reason why the retention must not be lowered now, or "". If it is set, Age and Delay are meaningless.
	Unsafe string
}

// Source reads and changes the topic whose retention is being changed.
type Source interface {
	// Facts reads the topic's current state. It fails only if the retention itself cannot be read.
	Facts(ctx context.Context) (Facts, error)
	Set(ctx context.Context, key string, value time.Duration) error
}

// Lowest returns the lowest safe retention: the time that the scheduler needs to send each pending record or copy
// it forward (carry), plus margin.
func (f Facts) Lowest(margin time.Duration) time.Duration {
	age := min(f.Age, Longest)
	lowest := max(age, min(f.Delay, Longest)) + margin
	if f.Carry {
		// Keep the oldest record's age at most 2/3 of the retention. The scheduler copies a record at 1/2 of the retention, and warns
		// that "carrying is behind" at 3/4.
		lowest = max(lowest, age+age/2, 2*margin)
	}
	unit := time.Second
	if lowest > time.Hour {
		unit = time.Minute
	}
	return (lowest + unit - 1).Truncate(unit)
}

// Lowers reports whether a change to the given retention would lower the current one.
func (f Facts) Lowers(to time.Duration) bool { return f.Retention == Unlimited || to < f.Retention }

// ForLess says how a source without carry can get a lower retention than Facts.Lowest.
const ForLess = "set carry: true on the source, or wait until its records with long delays are due and then lower its max_delay " +
	"(a pending record above max_delay still needs the retention, and is dead-lettered when due)"

// Refusal returns an error if the retention cannot safely be changed to the given value, even in steps.
func (f Facts) Refusal(to, margin time.Duration) error {
	switch lowest := f.Lowest(margin); {
	case !f.Lowers(to):
	case f.Unsafe != "":
		return errors.New("no lower retention is known to be safe: " + f.Unsafe)
	case f.Carry && to < 2*margin:
		return fmt.Errorf("%s is below twice the margin of %s, and records are carried at half of the retention: choose %s or more",
			Text(to), Text(margin), Text(2*margin))
	case !f.Carry && to < lowest:
		return fmt.Errorf("%s could delete pending records, and the lowest safe retention is %s: %s", Text(to), Text(lowest), ForLess)
	}
	return nil
}

// Change sets a source topic's retention.ms and calls report for each step. If the source uses carry, Change lowers the value in
// steps, and after each waits for the scheduler to copy the old records forward. It restores the original value if ctx ends or a
// wait exceeds margin/2.
func Change(ctx context.Context, s Source, to, margin time.Duration, report func(string)) error {
	f, err := s.Facts(ctx)
	if err != nil {
		return err
	}
	if err := f.Refusal(to, margin); err != nil {
		return err
	}
	c := change{source: s, margin: margin, report: report, values: []time.Duration{f.Retention}}
	if !f.Carry || !f.Lowers(to) {
		return c.set(ctx, to)
	}
	if err := c.lower(ctx, f, to); err != nil {
		return c.restore(ctx, err)
	}
	segment := preflight.CarrySegment(to).Truncate(time.Millisecond)
	if f.Segment <= segment {
		return nil
	}
	switch err := s.Set(ctx, "segment.ms", segment); {
	case errors.Is(err, kafkaadmin.ErrConfigRefused):
		report(fmt.Sprintf("left out segment.ms=%d, which only saves disk: %v", segment.Milliseconds(), err))
	case err != nil:
		return fmt.Errorf("the retention is lowered, but segment.ms is not (scheduler topics create --fix-drift sets it): %w", err)
	default:
		report(fmt.Sprintf("set segment.ms=%d (%s)", segment.Milliseconds(), Text(segment)))
	}
	return nil
}

type change struct {
	source Source
	margin time.Duration
	report func(string)
	values []time.Duration // the original retention, then each value that may have been set
}

var errOtherWriter = errors.New("someone else has changed retention.ms, so it is left as it is")

func (c *change) current() time.Duration { return c.values[len(c.values)-1] }

func (c *change) set(ctx context.Context, to time.Duration) error {
	err := c.source.Set(ctx, "retention.ms", to)
	if !errors.Is(err, connection.ErrForbidden) && !errors.Is(err, kafkaadmin.ErrConfigRefused) {
		c.values = append(c.values, to) // Remember the value even after an error: a timed-out request may still take effect.
	}
	if err == nil {
		c.report(fmt.Sprintf("set retention.ms=%d (%s)", to.Milliseconds(), Text(to)))
	}
	return err
}

// followed reports whether the scheduler has copied the old pending records forward (carry) since the retention was last
// lowered. Every pending record is then younger than half of the retention.
func (c *change) followed(f Facts) bool {
	return f.Unsafe == "" && (c.current() == Unlimited || f.Age <= c.current()/2)
}

// lower reduces the retention step by step to the given value, and waits for the scheduler after each step.
func (c *change) lower(ctx context.Context, f Facts, to time.Duration) (err error) {
	next := func(f Facts) time.Duration { return max(f.Lowest(c.margin), to) }
	done := func(f Facts) bool { return c.followed(f) && c.current() == to }
	canStep := func(f Facts) bool { return c.followed(f) && (c.current() == Unlimited || next(f) < c.current()) }
	for err == nil && !done(f) {
		if canStep(f) {
			err = c.set(ctx, next(f))
		} else {
			c.report("waiting for the scheduler to carry: the oldest pending record is " + Text(f.Age.Round(time.Second)) + " old")
			f, err = c.await(ctx, func(f Facts) bool { return done(f) || canStep(f) })
		}
	}
	return err
}

// await polls the topic's state until ready returns true. Kafka may delete a pending record once c.margin has passed,
// so await gives up after half of that time. The other half is left for restoring the old retention.
func (c *change) await(ctx context.Context, ready func(Facts) bool) (Facts, error) {
	limited, cancel := context.WithTimeout(ctx, c.margin/2)
	defer cancel()
	why := "the cluster does not answer"
	for wait.Sleep(limited, pollInterval) {
		switch f, err := c.source.Facts(limited); {
		case limited.Err() != nil:
		case err != nil:
			why = err.Error()
		case !slices.Contains(c.values, f.Retention):
			return f, errOtherWriter
		case ready(f):
			return f, nil
		default:
			why = cmp.Or(f.Unsafe, "the oldest pending record is still "+Text(f.Age.Round(time.Second))+" old: see the degraded reasons in /readyz of the scheduler")
		}
	}
	if ctx.Err() != nil {
		return Facts{}, fmt.Errorf("stopped before the last step: %w", context.Cause(ctx))
	}
	return Facts{}, fmt.Errorf("the pending records were not carried within %s (half of the margin): %s", Text(c.margin/2), why)
}

// restore sets the original retention again after lowering it has failed. Otherwise Kafka could delete pending records as soon as
// the safety margin has passed.
func (c *change) restore(ctx context.Context, cause error) error {
	if len(c.values) == 1 || errors.Is(cause, errOtherWriter) {
		return cause
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), alterTimeout)
	defer cancel()
	found := c.values[0]
	if err := c.set(ctx, found); err != nil {
		return fmt.Errorf("%w; set retention.ms=%d at once, because restoring it failed: %w", cause, found.Milliseconds(), err)
	}
	return fmt.Errorf("%w; the retention is %s again", cause, Text(found))
}

// Text formats a retention without fractions of a day, such as 7d1h.
func Text(d time.Duration) string {
	const day = 24 * time.Hour
	switch rest := d % day; {
	case d == Unlimited:
		return "unlimited"
	case d > day && rest > 0:
		return preflight.Long(d-rest) + preflight.Long(rest)
	}
	return preflight.Long(d)
}
