package group

import "time"

const (
	// steadyFor is how long a member's own requests must have succeeded before it evicts another. After an outage of the
	// coordinator, the members reconnect at different times, and the first would take the others for dead.
	steadyFor = 10 * time.Second
	// maxGap is the longest time between two successes that does not count as an outage. It is well below EvictedAfter.
	maxGap = 1200 * time.Millisecond
)

// streak is a series of successful requests without a failure or a gap.
type streak struct{ first, last time.Time }

func (s *streak) succeed(now time.Time) {
	if now.Sub(s.last) > maxGap {
		s.first = now
	}
	s.last = now
}

func (s *streak) fail() { *s = streak{} }

func (s *streak) steady(now time.Time) bool {
	return now.Sub(s.last) <= maxGap && now.Sub(s.first) >= steadyFor
}
