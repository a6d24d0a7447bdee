package admission

import (
	"math"
	"time"
)

const (
	// A slow start begins when minBacklog records have been overdue for minOverdue.
	minBacklog = 16
	minOverdue = 5 * time.Second
	rampShare  = 0.2              // the part of a slow start's duration in which the rate rises
	readAhead  = 10 * time.Second // payloads are refetched this long before they are sent
)

// slowStart releases a backlog gradually, over half the time that the backlog has been overdue. The rate is low at
// first, so a consumer that is still down fails few records. Records that fall due meanwhile raise the rate, and do
// not make the slow start longer. The zero value is inactive.
type slowStart struct {
	start, end time.Duration
	withheld   float64 // records that may not be sent yet
	share      float64 // the fraction of the backlog that was withheld at the last update
}

func (s *slowStart) active() bool { return s.end != 0 }

// allow returns how many of the waiting records may be sent now.
func (s *slowStart) allow(waiting int, overdue, longest, boot time.Duration) int {
	if !s.active() {
		if waiting < minBacklog || overdue < minOverdue || longest <= 0 {
			return waiting
		}
		// Begin the slow start with a single record, to test whether the target accepts records.
		*s = slowStart{withheld: float64(waiting - 1), share: 1, start: boot, end: boot + min(longest, overdue/2)}
	}
	share := remaining(float64(boot-s.start) / float64(s.end-s.start))
	if share <= 0 {
		*s = slowStart{}
		return waiting
	}
	s.withheld *= share / s.share
	s.share = share
	return max(waiting-int(math.Ceil(s.withheld)), 0)
}

// add adds a newly read record to the backlog that a running slow start releases, if the record is long overdue.
func (s *slowStart) add(overdue time.Duration) {
	if s.active() && overdue >= minOverdue {
		s.withheld++
	}
}

// upcoming returns a slightly high estimate of how many records the slow start will admit in the next readAhead period.
func (s *slowStart) upcoming(boot time.Duration) int {
	share := float64(readAhead) / float64(max(s.end-boot, readAhead))
	return int(s.withheld*share) + minBacklog
}

// remaining returns the fraction of the backlog that is still withheld after a fraction of the time has elapsed.
func remaining(elapsed float64) float64 {
	const rate = 1 / (1 - rampShare/2) // the steady rate after the ramp-up, chosen so that the backlog ends on time
	if elapsed < rampShare {
		return 1 - rate*elapsed*elapsed/(2*rampShare)
	}
	return 1 - rate*(elapsed-rampShare/2)
}
