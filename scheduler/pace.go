package scheduler

import (
	"time"

	"delay-scheduler/scheduler/internal/admission"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// Pace limits the rate of one source partition's queue (lane) for one target, in place of Limiter.Take and Limiter.GiveBack. Only
// the partition's goroutine calls it, no method may block, and it needs no closing. Times are on the boot clock.
type Pace interface {
	// Take returns how many of n records may be sent now. waiting is the number of all due records in the queue. If again is not
	// zero, the caller offers the remaining records again by that time.
	Take(n, waiting int, now time.Duration) (may int, limit Limit, again time.Duration)
	// Sent reports that the forwarder has accepted n records. It is called after each Take that allowed any.
	Sent(n int, now time.Duration)
}

// pacedLane adapts a Pace to admission.Pacer. It ignores the time that it is given and reads the clock, because the process may
// have been paused since then and lost its share of the rate limit.
type pacedLane struct {
	pace  Pace
	lane  *pendingstore.Lane
	clock *Clock

	taken int
	again time.Duration
}

var _ admission.Pacer = (*pacedLane)(nil)

func (p *pacedLane) Take(_ string, n int, _ time.Duration) (admitted int, paused bool, rate float64) {
	var limit Limit
	p.taken, limit, p.again = p.pace.Take(n, p.lane.Waiting(), p.clock.Boot())
	if p.taken == n {
		p.again = 0
	}
	return p.taken, limit.Paused, limit.Rate
}

// GiveBack does nothing, because a Pace needs no refund for unsent records. Pace.Sent counts only the records that the forwarder
// accepted. If the forwarder later returns some unsent, it tells the rate limiter itself.
func (*pacedLane) GiveBack(string, int) {}

func (p *pacedLane) Sent(n int) {
	if p.taken > 0 {
		p.taken = 0
		p.pace.Sent(n, p.clock.Boot())
	}
}

func (p *pacedLane) Again() time.Duration { return p.again }
