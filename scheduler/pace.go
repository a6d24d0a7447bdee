package scheduler

import (
	"time"

	"delay-scheduler/scheduler/internal/pending"
)

// Pacer is an optional interface of a Limiter. It lets partitions take turns at a rate-limited target.
type Pacer interface {
	// Pace returns a handle for one lane of one partition, or nil if the target has no rate limit.
	Pace(target string) Pace
}

// Pace is used instead of the Limiter's own methods for one lane. Only the partition's goroutine calls it, no method may
// block, and it needs no closing. Times are on the boot clock.
type Pace interface {
	// Take returns how many of n records may be sent now; waiting counts all of the lane's due records. If again is
	// not zero, the other records are offered again by that time.
	Take(n, waiting int, now time.Duration) (may int, limit Limit, again time.Duration)
	// Sent follows each Take that allowed records, when the Port has accepted n of them.
	Sent(n int, now time.Duration)
}

// pacedLane adapts a Pace to admission.Pacer. It reads the clock itself, because a turn's time is too early if the
// process has stalled since, and its share of the limit may have expired.
type pacedLane struct {
	pace   Pace
	lane   *pending.Lane
	limits *limits
	clock  *Clock

	taken int
	again time.Duration
}

func (p *pacedLane) Take(_ string, n int, _ time.Duration) (admitted int, paused bool, rate float64) {
	var limit Limit
	p.taken, limit, p.again = p.pace.Take(n, p.lane.Waiting(), p.clock.Boot())
	p.limits.seen = p.limits.seen || limit != Limit{}
	if p.taken == n {
		p.again = 0
	}
	return p.taken, limit.Paused, limit.Rate
}

// GiveBack does nothing. Sent reports what was not handed over, and the forwarder what comes back later.
func (*pacedLane) GiveBack(string, int) {}

func (p *pacedLane) Sent(n int) {
	if p.taken > 0 {
		p.taken = 0
		p.pace.Sent(n, p.clock.Boot())
	}
}

func (p *pacedLane) Again() time.Duration { return p.again }
