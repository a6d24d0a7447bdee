package scheduler

import (
	"context"
	"fmt"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

// Jump is the policy for a wall clock that jumps ahead of elapsed time.
type Jump uint8

// The values of clock.on_jump.
const (
	// JumpHold ignores a jump: the time advances from its value before the jump until the brokers confirm the new time.
	JumpHold Jump = iota
	// JumpSend trusts the wall clock.
	JumpSend
)

// Clock gives the time by which records fall due. Normally that is the wall clock. After the wall clock jumps
// forward, Clock counts on from the time before the jump, until the brokers' clocks confirm the new time. So a jump
// makes no record early, and delays none by more than the size of the jump.
type Clock struct {
	wall    func() time.Time
	boot    func() time.Duration
	maxSkew time.Duration
	onJump  Jump
	shift   func(time.Time) time.Time

	mu        sync.Mutex    // guards the fields below; all partitions share the Clock
	baseline  time.Duration // wall minus boot time when wall time was last trusted
	jump      time.Duration // size of the forward jump that is being ignored; 0: wall time is trusted
	jumps     int           // number of jumps so far, trusted or not
	refuted   bool          // the brokers' clocks did not make the same jump
	brokerErr error         // why the brokers' time is unavailable
	behind    time.Duration // how far the brokers' clocks are ahead of this machine's; 0: within maxSkew
	behindAt  time.Duration // the boot time at which that was measured
}

// behindReportedFor is how long a measurement of skew is reported. Only a new record repeats it, so on idle sources nothing
// shows that the clocks were corrected. It outlasts the alert's wait.
const behindReportedFor = 15 * time.Minute

// NewClock returns a Clock that treats a forward step of more than maxSkew as a jump. The function boot returns
// elapsed time, which must include suspension (CLOCK_BOOTTIME), or a lease could outlast the group session.
func NewClock(wall func() time.Time, boot func() time.Duration, maxSkew time.Duration, onJump Jump) *Clock {
	c := &Clock{wall: wall, boot: boot, maxSkew: maxSkew, onJump: onJump, shift: func(t time.Time) time.Time { return t }}
	_, _, c.baseline = c.sample()
	return c
}

// Shift makes the Clock pass its time through shift, as a test clock needs. Jumps are still detected on the unshifted time, so
// moving the result is no jump. Call Shift before the Clock is used.
func (c *Clock) Shift(shift func(time.Time) time.Time) { c.shift = shift }

// sample reads the boot clock and then the wall clock, and returns both with their difference. In this order, a process pause
// between the reads looks like a forward jump that the next sample undoes. In the other order it would look like a step back, which
// Clock always accepts; every later sample would then look like a forward jump.
func (c *Clock) sample() (wall time.Time, boot, diff time.Duration) {
	boot = c.boot()
	wall = c.wall()
	return wall, boot, time.Duration(wall.UnixNano()) - boot
}

// Now returns the wall time, without any forward jump that is not trusted yet.
func (c *Clock) Now() time.Time {
	now, _, _ := c.read()
	return now
}

// Boot returns elapsed time, including time that the machine was suspended.
func (c *Clock) Boot() time.Duration { return c.boot() }

// read returns the trusted time, the boot time and the number of jumps so far.
func (c *Clock) read() (now time.Time, boot time.Duration, jumps int) {
	wall, boot, diff := c.sample()
	c.mu.Lock()
	defer c.mu.Unlock()
	ahead := diff - c.baseline
	if ahead-c.jump > c.maxSkew {
		c.jumps++
		// What the brokers reported before this jump no longer applies.
		c.refuted = false
		c.behind = 0
	}
	if ahead > c.maxSkew && c.onJump == JumpHold {
		c.jump = ahead
		return c.shift(time.Unix(0, int64(c.baseline+boot))), boot, c.jumps
	}
	// Trust a change within maxSkew, so that slow drift and leap-second smearing never add up to a jump. Trust a step
	// back too, because it makes no record early.
	c.trust(diff)
	return c.shift(wall), boot, c.jumps
}

// trust accepts the wall clock as correct, and forgets any jump. The caller holds mu.
func (c *Clock) trust(diff time.Duration) {
	c.baseline = diff
	c.jump = 0
	c.refuted = false
	c.brokerErr = nil
}

func (c *Clock) unconfirmed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jump > 0
}

// anyAge is the age to pass to observeBroker for a broker timestamp that may be arbitrarily old.
const anyAge = 100 * 365 * 24 * time.Hour

// observeBroker measures skew from a broker's timestamp, which is at most age old, and confirms or refutes a clock jump.
func (c *Clock) observeBroker(at time.Time, age time.Duration) {
	wall, boot, diff := c.sample()
	lead := at.Sub(c.shift(wall))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.behind = 0
	c.brokerErr = nil
	if lead > c.maxSkew {
		c.behind = lead
		c.behindAt = boot
	}
	switch {
	case c.jump == 0:
	case lead >= -c.maxSkew:
		c.trust(diff)
	case lead+age < -c.maxSkew:
		c.refuted = true
	}
}

func (c *Clock) brokerFailed(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.jump > 0 {
		c.brokerErr = err
	}
}

func (c *Clock) degradations() []kafkaio.Trouble {
	c.mu.Lock()
	defer c.mu.Unlock()
	jump := fmt.Sprintf("wall time jumped ahead by %v", c.jump.Round(time.Second))
	switch {
	case c.jump > 0 && c.refuted:
		return []kafkaio.Trouble{{Reason: degradedJump, Subject: "clock", Detail: jump + ", and the brokers' clocks did not: the jump is ignored; set this machine's clock"}}
	case c.jump > 0 && c.brokerErr != nil:
		return []kafkaio.Trouble{{Reason: degradedJump, Subject: "clock", Detail: fmt.Sprintf("%s: the jump is ignored until a new LogAppendTime record confirms it (clock.on_jump); cannot read the brokers' time: %v", jump, c.brokerErr)}}
	case c.jump > 0:
		return []kafkaio.Trouble{{Reason: degradedJump, Subject: "clock", Detail: jump + ": the jump is ignored until the brokers confirm it (clock.on_jump)"}}
	case c.behind > 0 && c.boot()-c.behindAt < behindReportedFor:
		return []kafkaio.Trouble{{Reason: degradedBehind, Subject: "clock", Detail: fmt.Sprintf("the brokers' clocks are %v ahead of this machine's (clock.max_skew %v): records are sent late", c.behind.Round(time.Second), c.maxSkew)}}
	}
	return nil
}

const (
	minVerifyBackoff = time.Second
	maxVerifyBackoff = 30 * time.Second
	verifyTimeout    = 10 * time.Second
)

// verifyClock starts checking a clock jump against the brokers, once for all partitions.
func (s *Scheduler) verifyClock() {
	if s.parts.Witness != nil && s.parts.Clock.unconfirmed() && s.verifying.CompareAndSwap(false, true) {
		s.wg.Go(s.pollBrokerClock)
	}
}

// pollBrokerClock polls the brokers' time until a jump of the local clock is confirmed or undone. Brokers reveal their time only as
// the timestamp of the group's latest commit. That may be old, so it is used only if it has advanced since the previous poll.
// Partitions keep committing meanwhile, to produce new timestamps.
func (s *Scheduler) pollBrokerClock() {
	defer s.verifying.Store(false)
	clock := s.parts.Clock
	var last time.Time
	var lastAsked time.Duration // boot time
	for tries := 0; clock.unconfirmed(); tries++ {
		asked := clock.Boot()
		ctx, cancel := context.WithTimeout(s.ctx, verifyTimeout)
		at, err := s.parts.Witness.Stamped(ctx)
		cancel()
		switch {
		case s.ctx.Err() != nil:
			return
		case err != nil:
			clock.brokerFailed(err)
		default:
			if !last.IsZero() && at.After(last) {
				clock.observeBroker(at, clock.Boot()-lastAsked)
			}
			last = at
			lastAsked = asked
		}
		wait.Sleep(s.ctx, wait.Backoff(minVerifyBackoff, maxVerifyBackoff, tries))
	}
}
