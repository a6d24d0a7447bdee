package admission

import (
	"time"

	"delay-scheduler/bucket"
)

// Limiter pauses targets and caps their rates, for all partitions together.
type Limiter interface {
	// Take admits up to n records. The result rate is the target's limit in records per second, or 0 if there is none.
	Take(target string, n int, boot time.Duration) (admitted int, paused bool, rate float64)
	GiveBack(target string, n int)
}

// Pacer is a Limiter for a single lane. It must be told how many of the records that it admitted were really sent.
type Pacer interface {
	Limiter
	// Sent reports how many of the records from the last Take the forwarder has accepted.
	Sent(n int)
	// Again returns the boot time at which to offer the records that Take last denied, or 0.
	Again() time.Duration
	// Weigh sets the lane's part of the rate, in proportion to the weights of the other lanes that wait.
	Weigh(weight float64)
	// Expect says how many records wait, without offering any.
	Expect(waiting int)
}

// Limit is an Admission that applies a target's pause and rate limit, and passes what they allow to the next Admission.
type Limit struct {
	limiter Limiter
	pacer   Pacer // the same value as limiter if that implements Pacer, or else nil
	target  string
	next    Admission // decides on the records that this Limit allows; may be nil

	state      State // the state due to the pause and the rate limit only, ignoring a.next
	rate       float64
	withheldAt int64 // when records last waited only because of the pause or the rate limit, in epoch ms
}

// NewLimit returns the admission for one lane. next may be nil.
func NewLimit(l Limiter, target string, next Admission) *Limit {
	pacer, _ := l.(Pacer)
	return &Limit{limiter: l, pacer: pacer, target: target, next: next}
}

// Admit implements Admission.
func (a *Limit) Admit(o Offer, boot time.Duration) int {
	offered := len(o.Records)
	allowed, paused, rate := a.limiter.Take(a.target, offered, boot)
	a.rate = rate
	switch {
	case paused:
		a.state = Blocked
	case allowed < offered, rate > 0 && a.state != Unlimited && o.Waiting > offered:
		a.state = Paced
	default:
		a.state = Unlimited
	}
	n := allowed
	if a.next != nil && allowed > 0 {
		o.Records = o.Records[:allowed]
		o.WithheldAt = max(o.WithheldAt, a.withheldAt)
		n = a.next.Admit(o, boot)
		if n < allowed {
			a.limiter.GiveBack(a.target, allowed-n)
		}
	}
	if n == allowed && allowed < offered && (paused || rate > 0) {
		a.withheldAt = o.Now
	}
	return n
}

// Sent reports how many of the admitted records the forwarder has accepted. Call it after each Admit. The receiver may be nil.
func (a *Limit) Sent(n int) {
	if a != nil && a.pacer != nil {
		a.pacer.Sent(n)
	}
}

// Again returns the boot time at which the rate limit wants waiting records offered again, or 0. The receiver may be nil.
func (a *Limit) Again() time.Duration {
	if a == nil || a.pacer == nil {
		return 0
	}
	return a.pacer.Again()
}

// Weigh is Pacer.Weigh. The receiver may be nil.
func (a *Limit) Weigh(weight float64) {
	if a != nil && a.pacer != nil {
		a.pacer.Weigh(weight)
	}
}

// Leave says that the lane's records no longer wait for the rate limit. The receiver may be nil.
func (a *Limit) Leave() {
	if a != nil && a.pacer != nil {
		a.pacer.Expect(0)
	}
}

// Withholding reports whether the lane's records wait for a pause or a rate limit.
func (a *Limit) Withholding() bool { return a != nil && a.state != Unlimited }

// Refund implements Admission.
func (a *Limit) Refund(records []bucket.Entry) {
	a.limiter.GiveBack(a.target, len(records))
	if a.next != nil {
		a.next.Refund(records)
	}
}

// Arrived implements Admission.
func (a *Limit) Arrived(overdue time.Duration) {
	if a.next != nil {
		a.next.Arrived(overdue)
	}
}

// State implements Admission.
func (a *Limit) State() State {
	if a.next == nil {
		return a.state
	}
	return max(a.state, a.next.State())
}

// Prefetch implements Admission.
func (a *Limit) Prefetch(boot time.Duration) int {
	if a.state == Unlimited && a.next != nil {
		return a.next.Prefetch(boot)
	}
	return int(min(a.rate*readAhead.Seconds(), maxPrefetch)) + minBacklog
}

// maxPrefetch bounds the result of Prefetch, so that a huge rate cannot overflow an int.
const maxPrefetch = 1 << 20
