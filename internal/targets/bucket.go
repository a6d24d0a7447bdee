package targets

import (
	"slices"
	"time"

	"delay-scheduler/internal/targets/state"
)

const (
	// burstTime is twice the interval at which partitions offer waiting records, so a late offer
	// loses no tokens.
	burstTime = 100 * time.Millisecond
	// headroom lets a member without a backlog speed up between two reports.
	headroom = 1.5
)

// bucket is this process's token bucket for one target. Times are on the boot clock.
type bucket struct {
	limit  int     // index in targets.limits
	share  float64 // tokens a second
	tokens float64
	filled time.Duration
	taken  time.Duration // when records were last offered

	// The share was computed at this time and from this version of the reports.
	computed time.Duration
	version  uint64

	// unreported counts records that were sent and that no report has covered yet.
	unreported float64
	// Since the last report: records had to wait; tokens were discarded.
	denied, overflowed bool
}

func (b *bucket) capacity() float64 { return 1 + b.share*burstTime.Seconds() }

func (b *bucket) refill(now time.Duration) {
	if now > b.filled { // partitions read the clock at different times
		b.tokens += b.share * (now - b.filled).Seconds()
		b.filled = now
	}
	if b.tokens > b.capacity() {
		b.tokens, b.overflowed = b.capacity(), true
	}
}

func (b *bucket) take(n int, now time.Duration) int {
	b.refill(now)
	may := min(n, int(b.tokens))
	b.tokens -= float64(may)
	b.unreported += float64(may)
	b.denied, b.taken = b.denied || may < n, now
	return may
}

func (b *bucket) giveBack(n int) {
	b.tokens += float64(n)
	b.unreported = max(0, b.unreported-float64(n))
}

// demand ends a report interval. A burst is spread over several reports, because the other members
// would count only this member's share of it.
func (b *bucket) demand(interval, now time.Duration) float64 {
	b.refill(now)
	covered := min(b.unreported, b.share*interval.Seconds())
	b.unreported = min(b.unreported-covered, b.capacity())
	backlog := b.denied && !b.overflowed
	b.denied, b.overflowed = false, false
	if backlog {
		return state.Backlog
	}
	return covered / interval.Seconds()
}

// fairShare is the max-min fair share of a member with a backlog. It sorts others.
func fairShare(rate float64, others []float64) float64 {
	slices.Sort(others)
	sharing := float64(len(others) + 1)
	for _, demand := range others {
		if demand != state.Backlog && demand < rate/sharing {
			rate -= demand
			sharing--
		}
	}
	return rate / sharing
}
