package admission

import (
	"math"
	"time"

	"delay-scheduler/bucket"
)

// Breaker is a circuit breaker for each target, shared by all partitions of a retry source.
type Breaker interface {
	Take(target string, n int, boot time.Duration) (admitted int, open bool)
	GiveBack(target string, n int)
}

// Outage protects the consumer of a retry target. It admits only probes while the circuit
// breaker is open, and then releases the backlog with a slow start. The breaker is not asked about snoozes: they wait
// only for the retries ahead of them, and for the slow start.
type Outage struct {
	breaker Breaker
	target  string
	catchUp time.Duration
	open    bool // whether the breaker was open at the last Take
	ramp    slowStart
}

// NewOutage returns the admission for one lane. A slow start lasts at most catchUp.
func NewOutage(b Breaker, target string, catchUp time.Duration) *Outage {
	return &Outage{breaker: b, target: target, catchUp: catchUp}
}

// Admit implements Admission.
func (a *Outage) Admit(o Offer, boot time.Duration) int {
	n := len(o.Records)
	if a.open || o.Refusing {
		// The circuit breaker is open or the forwarder accepts nothing, so offer one record as a probe. Once a probe succeeds, a new
		// slow start begins.
		a.ramp = slowStart{}
		n = 1
	} else {
		// Estimate the outage's length from how overdue the backlog is. Ignore the first few records, because a producer can give a
		// single record any past due time. Time spent under a pause or a rate limit does not count as an outage.
		overdue := time.Duration(o.Now-max(o.Records[min(minBacklog, n)-1].Due, o.WithheldAt)) * time.Millisecond
		n = min(n, a.ramp.allow(o.Waiting, overdue, a.catchUp, boot))
	}
	if n == 0 {
		return 0
	}
	var may int
	may, a.open = a.breaker.Take(a.target, retriesIn(o.Records[:n]), boot)
	if a.open {
		a.ramp = slowStart{}
	}
	for i := range n {
		if o.Records[i].Message.Snoozed() {
			continue
		}
		if may == 0 {
			return i
		}
		may--
	}
	return n
}

// retriesIn counts the records that are not snoozes.
func retriesIn(records []bucket.Entry) (n int) {
	for i := range records {
		if !records[i].Message.Snoozed() {
			n++
		}
	}
	return n
}

// Refund implements Admission.
func (a *Outage) Refund(records []bucket.Entry) { a.breaker.GiveBack(a.target, retriesIn(records)) }

// Arrived implements Admission.
func (a *Outage) Arrived(overdue time.Duration) { a.ramp.add(overdue) }

// Prefetch implements Admission.
func (a *Outage) Prefetch(boot time.Duration) int { return a.ramp.upcoming(boot) }

// State implements Admission.
func (a *Outage) State() State {
	switch {
	case a.open:
		return Blocked
	case a.ramp.active():
		return Paced
	}
	return Unlimited
}

// Excused implements Excuser. Attempts do not count against the retry limit while the circuit breaker is open. Nor do they during
// the slow start, because the consumer may still be down.
func (a *Outage) Excused() bool { return a.State() != Unlimited }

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
