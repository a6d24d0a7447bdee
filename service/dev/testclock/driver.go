package testclock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/httpapi"
)

// MaxRuns is the most runs of schedules that one step may make. It allows a week of a schedule that runs every minute.
const MaxRuns = 20_000

// The errors of a step that is refused. It has not moved the clock.
var (
	ErrBackwards = errors.New("the clock only moves forward")
	ErrTooFar    = errors.New("the clock can be at most 100 years ahead")
	ErrRuns      = errors.New("too many runs")
)

// Scheduler is the part of scheduler.Scheduler that a Driver uses.
type Scheduler interface {
	Outlooks(ctx context.Context, commit bool) ([]figures.Outlook, error)
}

// Runner is the part of runner.Runner that a Driver uses.
type Runner interface {
	SkipTo(t time.Time)
	Outlooks(ctx context.Context) []figures.Outlook
	CountRuns(ctx context.Context, until time.Time, limit int) int
}

// System is what runs by the clock.
type System struct {
	Scheduler  Scheduler
	Runner     Runner // nil without schedule topics
	IsSchedule func(topic string) bool
	// LogEnds returns the ends of the source and schedule topics.
	LogEnds func() []devbroker.LogEnd
	// Failures returns the targets to which nothing can be written.
	Failures func() []kafkaio.Trouble
	// CheckIngest compares the incident store with the dead-letter topics, without a cache. It is nil if there is no store.
	CheckIngest func(context.Context) deadletter.IngestStatus
	Tally       *Tally
	MaxHops     int // the longest chain of delay topics
}

// Step says where to move the clock: to To, or, if that is zero, forward by By.
type Step struct {
	By time.Duration
	To time.Time
}

// Reading is the state of the clock.
type Reading struct {
	Now      string `json:"now"` // RFC 3339, with milliseconds
	OffsetMS int64  `json:"offset_ms"`
}

// Result is the outcome of a step.
type Result struct {
	Reading

	Sent    []Sent    `json:"sent"`
	Blocked []Blocked `json:"blocked"`
}

// Sent is the number of records that a step has delivered to a topic.
type Sent struct {
	Topic string `json:"topic"`
	Count int    `json:"count"`
}

// Blocked names something that is due and could not be done.
type Blocked struct {
	Subject string             `json:"subject"`
	Reason  figures.WaitReason `json:"reason"`
	Detail  string             `json:"detail,omitempty"`
}

// Read returns the state of the clock.
func (c *Clock) Read() Reading {
	return Reading{Now: format(c.Now()), OffsetMS: c.Offset().Milliseconds()}
}

func format(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Driver moves a Clock, and waits for a System to follow. It is safe for concurrent use.
type Driver struct {
	clock  *Clock
	system System
	turn   chan struct{} // full during a step
}

// NewDriver returns the one driver of a clock.
func NewDriver(clock *Clock, system System) *Driver {
	return &Driver{clock: clock, system: system, turn: make(chan struct{}, 1)}
}

// Advance makes a step, after those that are under way. The context caller ends only that wait: a step that has begun goes on
// until it is done or ctx ends, and then leaves the clock where it has got to.
func (d *Driver) Advance(ctx, caller context.Context, step Step) (*Result, error) {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-caller.Done():
		return nil, context.Cause(caller)
	}
	g, err := d.goalOf(step)
	if err != nil {
		return nil, err
	}
	d.system.Tally.take()
	s := newSettler(d.clock, &d.system)
	if err := s.settle(ctx); err != nil {
		return nil, err
	}
	if err := s.checkRuns(ctx, g.time()); err != nil {
		return nil, err
	}
	if err := d.move(ctx, s, g); err != nil {
		return nil, err
	}
	if err := s.finish(ctx); err != nil {
		return nil, err
	}
	r := &Result{Sent: []Sent{}, Blocked: append(s.blocked(), d.awaitIngest(ctx)...)}
	sent := d.system.Tally.take()
	for _, topic := range slices.Sorted(maps.Keys(sent)) {
		r.Sent = append(r.Sent, Sent{topic, sent[topic]})
	}
	r.Reading = d.clock.Read()
	return r, nil
}

// goal is the end of a step. The time that a step takes counts towards a step to a time, and is added to a step by a duration.
type goal struct {
	least time.Duration // the offset is at least this
	to    time.Time
}

func (g goal) offset() time.Duration {
	if g.to.IsZero() {
		return g.least
	}
	return max(g.least, ceilMillisecond(time.Until(g.to)))
}

func (g goal) time() time.Time { return time.Now().Round(0).Add(g.offset()) }

func (d *Driver) goalOf(step Step) (goal, error) {
	now := d.clock.Now()
	offset := d.clock.Offset()
	by := step.By
	if !step.To.IsZero() {
		by = step.To.Sub(now)
	}
	switch {
	case by < 0 && step.To.IsZero():
		return goal{}, fmt.Errorf("advance by %v: %w", by, ErrBackwards)
	case by < 0:
		return goal{}, fmt.Errorf("advance to %s: it is %s already, and %w", format(step.To), format(now), ErrBackwards)
	case by > MaxOffset-offset:
		return goal{}, fmt.Errorf("advance from %s: %w: take a shorter step, or start with a new data directory", format(now), ErrTooFar)
	case step.To.IsZero():
		return goal{least: offset + ceilMillisecond(by)}, nil
	}
	return goal{least: offset, to: step.To}, nil
}

// move takes the clock to the goal. It stops at each due time until all that is due then is done, which keeps the order across
// partitions, and lets one record cancel or cause a later one.
func (d *Driver) move(ctx context.Context, s *settler, g goal) error {
	if g.offset() == d.clock.Offset() {
		return nil
	}
	if err := d.clock.store(g.offset()); err != nil {
		return err
	}
	for s.next <= g.time().UnixMilli() {
		stop := time.UnixMilli(s.next)
		d.skipTo(stop)
		d.clock.stopAt(stop)
		if err := s.settle(ctx); err != nil {
			return errors.Join(err, d.runFrom(ceilMillisecond(d.clock.Offset())))
		}
	}
	d.skipTo(g.time())
	return d.runFrom(max(g.offset(), ceilMillisecond(d.clock.Offset())))
}

func (d *Driver) skipTo(t time.Time) {
	if d.system.Runner != nil {
		d.system.Runner.SkipTo(t)
	}
}

// runFrom ends a step. The offset may be below the stored one, which was the most that the step could need.
func (d *Driver) runFrom(offset time.Duration) error {
	d.clock.run(offset)
	return d.clock.store(offset)
}

func (s *settler) checkRuns(ctx context.Context, until time.Time) error {
	if s.system.Runner == nil || s.nextRun() > until.UnixMilli() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runnerPatience)
	defer cancel()
	if s.system.Runner.CountRuns(ctx, until, MaxRuns) > MaxRuns {
		return httpapi.Mark(fmt.Errorf("advance to %s: the schedules would run more than %d times: take shorter steps, or pause a schedule",
			format(until), MaxRuns), ErrRuns)
	}
	return nil
}

// awaitIngest waits until the dead-letter API shows every dead letter.
func (d *Driver) awaitIngest(ctx context.Context) []Blocked {
	if d.system.CheckIngest == nil {
		return nil
	}
	for began := time.Now(); ; {
		status := d.system.CheckIngest(ctx)
		if status.State == deadletter.IngestCurrent {
			return nil
		}
		hopeless := status.State == deadletter.IngestFailing || time.Since(began) >= stallPatience
		if hopeless || !wait.Sleep(ctx, slowestPoll) {
			return []Blocked{{Subject: "incident store", Reason: figures.WaitFailing, Detail: status.Detail}}
		}
	}
}
