package forward

import "time"

// admission divides the limit on bytes in flight among the lanes, and wakes the ports that wait for some to become free.
// Forwarder.mu protects it.
type admission struct {
	capacity      capacity
	transactional bool
	contended     map[*sharedLane]struct{} // the lanes in which ports wait for capacity or have some reserved
	granting      bool                     // capacity may be reserved for a port that has not used it yet, so check often for expiry
	maintenance   wakeup
}

func newAdmission(o *Options, maintenance wakeup) admission {
	c := newCapacity(o.MaxInFlight, o.MaxLanes)
	if o.Transactional {
		c.alone = c.shared
	}
	return admission{capacity: c, transactional: o.Transactional, contended: map[*sharedLane]struct{}{}, maintenance: maintenance}
}

// admit reserves in-flight capacity in l for as many records of the given sizes as may be sent now, and returns their number. If
// some do not fit, it queues the port, to be woken when there is room.
func (a *admission) admit(l *sharedLane, p *Port, sizes []int64, second int32, at time.Duration) int {
	if !l.sendable() || !l.waiting.takeTurn(p) {
		a.enqueue(l, newWaiter(p, sizes))
		return 0
	}
	most := len(sizes)
	if l.state == recovering {
		most = min(most, trialRecords)
	}
	n := 0
	for n < most && a.capacity.fits(l.used+l.waiting.granted, sizes[n]) {
		a.capacity.add(&l.used, sizes[n])
		n++
	}
	l.inFlight += n
	if n > 0 && second != unsealed {
		l.unanswered.add(second, n)
	}
	if l.state == recovering {
		l.trials += n
	}
	switch {
	case n == len(sizes):
	case n == 0:
		l.waiting.pushFront(newWaiter(p, sizes))
	default:
		l.waiting.add(newWaiter(p, sizes[n:]))
	}
	if !l.waiting.empty() {
		a.contended[l] = struct{}{}
		a.serve(l, at)
	}
	return n
}

func (a *admission) enqueue(l *sharedLane, t waiter) {
	l.waiting.add(t)
	a.contended[l] = struct{}{}
}

// release frees the in-flight capacity that n records of a lane were using. second is the send time that all of them share.
func (a *admission) release(l *sharedLane, second int32, n int, bytes int64) {
	l.inFlight -= n
	if second != unsealed {
		l.unanswered.remove(second, n)
	}
	a.capacity.add(&l.used, -bytes)
}

// serve reserves free in-flight capacity for the ports that wait for a lane, in order, and wakes them. Call it after any lane
// releases capacity, a lane changes state, a port sends or a reservation expires. Otherwise a port could wait for ever.
func (a *admission) serve(l *sharedLane, at time.Duration) {
	q := &l.waiting
	q.expire(at)
	for len(q.waiters) > 0 && l.sendable() {
		need := a.capacity.quantum(q.waiters[0].first, q.waiters[0].asked)
		trialGranted := l.state == recovering && len(q.grants) > 0 // Only one port at a time tests a recovering target.
		if !a.capacity.fits(l.used+q.granted, need) || trialGranted {
			// Committing the transaction frees capacity. Ask for an early commit only if the lane's own records fill the capacity.
			// Bytes that are merely reserved for waiting ports do not count, because they may never be used.
			if a.batches(l) && !a.capacity.fits(l.used, need) {
				l.requestFlush()
			}
			break
		}
		a.wake(q.grantFirst(need, at+grantTimeout))
		if !a.granting {
			a.granting = true
			a.maintenance.signal()
		}
	}
	if q.empty() {
		delete(a.contended, l)
	}
}

func (a *admission) serveAll(at time.Duration) {
	for l := range a.contended {
		a.serve(l, at)
	}
}

// wake tells a waiting port that it may send. If p is nil, it wakes the goroutine that sends the queued dead letters.
func (a *admission) wake(p *Port) {
	if p == nil {
		a.maintenance.signal()
		return
	}
	p.ready.signal()
}

// batches reports whether a lane's records are collected for a transaction instead of being produced at once.
func (a *admission) batches(l *sharedLane) bool { return a.transactional && l.state == healthy }

// expireGrants takes back capacity that was reserved for a port and not used in time, and offers it to the next
// waiting ports. It reports whether any capacity is still reserved.
func (a *admission) expireGrants(at time.Duration) bool {
	a.granting = false
	for l := range a.contended {
		a.serve(l, at)
		a.granting = a.granting || len(l.waiting.grants) > 0
	}
	return a.granting
}

// forget stops offering free capacity to the ports that wait for l. Call it when the lane is dropped.
func (a *admission) forget(l *sharedLane) { delete(a.contended, l) }
