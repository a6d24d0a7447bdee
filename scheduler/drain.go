package scheduler

import (
	"math"
	"time"

	"go.uber.org/zap"
)

const (
	// drainTimeout limits the wait for records in flight before a partition's state is reset. It is also the extra time for the
	// final commit of a rebalance or stop that has run out of time.
	drainTimeout = 3 * time.Second
	never        = time.Duration(math.MaxInt64)
)

type drainReason uint8

const (
	forRebalance drainReason = iota
	forStop
	forTruncation
	forDecision  // an operator has decided whether to send or drop the held records
	forRereading // a hold has begun or grown, and must meet the records that were read before
	drainReasons
)

// resets reports whether the partition's state is reset, instead of committed, once its records in flight have finished.
func (r drainReason) resets() bool { return r >= forTruncation }

// drains tracks a partition's waits for its records in flight to finish, before a rebalance, a stop or a reset of its state. Waits
// for different reasons may overlap and are independent. Times are on the boot clock.
type drains struct {
	port interface {
		Withdraw()
		InFlight() int
		Held() int
	}
	log *zap.Logger
	all [drainReasons]*drain
}

type drain struct {
	deadline time.Duration // when to stop waiting for the records in flight
	drained  bool
	then     func()
}

// begin stops sending and starts to wait for the records in flight. An earlier wait with the same reason is ended first.
func (ds *drains) begin(r drainReason, deadline time.Duration, then func()) {
	ds.end(r)
	ds.all[r] = &drain{deadline: deadline, then: then}
	ds.port.Withdraw()
}

func (ds *drains) end(r drainReason) {
	if d := ds.all[r]; d != nil {
		ds.cancel(r)
		d.then()
	}
}

func (ds *drains) cancel(r drainReason) { ds.all[r] = nil }

func (ds *drains) active(r drainReason) bool { return ds.all[r] != nil }

func (ds *drains) any() bool { return ds.all != [drainReasons]*drain{} }

// resetting reports whether the partition's state will be reset once its records in flight have finished.
func (ds *drains) resetting() bool {
	for r := forTruncation; r < drainReasons; r++ {
		if ds.active(r) {
			return true
		}
	}
	return false
}

func (ds *drains) expire(r drainReason, boot time.Duration) {
	if d := ds.all[r]; d != nil {
		d.deadline = min(d.deadline, boot)
	}
}

func (ds *drains) expired(r drainReason, boot time.Duration) bool {
	return ds.active(r) && boot >= ds.all[r].deadline
}

// drained reports whether a drain's records in flight are all answered, or its deadline has passed.
func (ds *drains) drained(r drainReason, boot time.Duration) bool {
	d := ds.all[r]
	if d == nil || d.drained {
		return d != nil
	}
	n := ds.port.InFlight()
	if r.resets() { // Do not wait for records that await the DLQ, which may be down indefinitely.
		n -= ds.port.Held()
	}
	d.drained = n <= 0 || boot >= d.deadline
	if d.drained && n > 0 {
		ds.log.Warn("sends are still unanswered", zap.Int("records", n))
	}
	return d.drained
}

// awaitsCommit reports whether a rebalance or a stop has finished draining and needs only its final commit.
func (ds *drains) awaitsCommit() bool {
	return ds.wasDrained(forRebalance) || ds.wasDrained(forStop)
}

func (ds *drains) wasDrained(r drainReason) bool { return ds.active(r) && ds.all[r].drained }

// commitDeadline returns when a drain stops waiting for its commit.
func (ds *drains) commitDeadline(r drainReason) time.Duration {
	if d := ds.all[r]; d != nil && d.deadline != never {
		return d.deadline + drainTimeout
	}
	return never
}

func (ds *drains) wakeAt() time.Duration {
	return min(ds.commitDeadline(forRebalance), ds.commitDeadline(forStop))
}
