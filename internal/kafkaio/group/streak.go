package group

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// steadyFor is how long a member's own requests must have succeeded before it evicts another. After an outage of the
	// coordinator, the members reconnect at different times, and the first would take the others for dead.
	steadyFor = 10 * time.Second
	// maxGap is the longest time between two successes that does not count as an outage. It is well below EvictedAfter.
	maxGap = 1200 * time.Millisecond
)

var (
	errGap        = fmt.Errorf("no request succeeded for over %v", maxGap)
	errJustJoined = fmt.Errorf("this member joined less than %v ago", steadyFor)
)

// streak is a series of successful requests without a failure or a gap.
type streak struct {
	first, last time.Time
	ended       error // what ended the previous series
}

func (s *streak) succeed(now time.Time) {
	if s.hasGap(now) {
		s.fail(errGap)
	}
	if s.first.IsZero() {
		s.first = now
	}
	s.last = now
}

func (s *streak) fail(err error) { *s = streak{ended: err} }

func (s *streak) hasGap(now time.Time) bool { return !s.last.IsZero() && now.Sub(s.last) > maxGap }

// check returns nil if the series has lasted for steadyFor, or else the reason why it has not.
func (s *streak) check(now time.Time) error {
	switch {
	case s.hasGap(now):
		return errGap
	case s.first.IsZero() || now.Sub(s.first) < steadyFor:
		return cmp.Or(s.ended, errJustJoined)
	}
	return nil
}
