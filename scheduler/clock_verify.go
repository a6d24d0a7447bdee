package scheduler

import (
	"context"
	"time"

	"delay-scheduler/internal/base/wait"
)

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
