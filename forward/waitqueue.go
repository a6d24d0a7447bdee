package forward

import (
	"slices"
	"time"
)

// waitQueue is the FIFO of ports that wait for a lane's in-flight capacity. Without it, small records could starve a large one,
// and a busy port could starve one that rarely sends.
//
// When enough capacity is free for the first waiter, it is reserved for that port as a grant, and the port
// is woken. An unused grant expires, because the port may have nothing left to send.
type waitQueue struct {
	waiters []waiter
	grants  []grant
	granted int64 // total bytes reserved for woken ports
}

// waiter is a port that waits for a lane's in-flight capacity. A waiter with a nil port stands for the lane's queued dead
// letters.
type waiter struct {
	port  *Port
	first int64 // size of the port's first waiting record; at least this much must be free
	asked int64 // total size of the records that the port wants to send
}

func newWaiter(p *Port, sizes []int64) waiter {
	t := waiter{port: p, first: sizes[0]}
	for _, n := range sizes {
		t.asked += n
	}
	return t
}

type grant struct {
	port    *Port
	need    int64
	expires time.Duration
}

// grantTimeout is how long capacity stays reserved for a woken port: far longer than a goroutine takes to
// wake, yet too short to delay other ports noticeably.
const grantTimeout = 20 * time.Millisecond

// add appends a waiter, or updates it in place if its port is already queued.
func (q *waitQueue) add(t waiter) {
	if i := q.index(t.port); i >= 0 {
		q.waiters[i] = t
		return
	}
	q.waiters = append(q.waiters, t)
}

// pushFront puts a port back at the front of the queue. It is for a port whose turn had come, but whose
// first record did not fit.
func (q *waitQueue) pushFront(t waiter) {
	q.waiters = slices.Insert(q.waiters, 0, t)
}

func (q *waitQueue) index(p *Port) int {
	return slices.IndexFunc(q.waiters, func(t waiter) bool { return t.port == p })
}

// takeTurn reports whether a port may send now, because capacity is reserved for it or no other port is ahead of
// it. If so, it removes the port and its reservation from the queue.
func (q *waitQueue) takeTurn(p *Port) bool {
	for i, g := range q.grants {
		if g.port == p {
			q.granted -= g.need
			q.grants = slices.Delete(q.grants, i, i+1)
			q.remove(p)
			return true
		}
	}
	if len(q.waiters) > 0 && q.waiters[0].port != p {
		return false
	}
	q.remove(p)
	return true
}

func (q *waitQueue) grantFirst(need int64, lapses time.Duration) *Port {
	p := q.waiters[0].port
	q.waiters = slices.Delete(q.waiters, 0, 1)
	q.grants = append(q.grants, grant{port: p, need: need, expires: lapses})
	q.granted += need
	return p
}

// expire cancels the reservations of capacity that ports did not use in time. They expire in the order in which they were made.
func (q *waitQueue) expire(at time.Duration) {
	n := 0
	for n < len(q.grants) && q.grants[n].expires <= at {
		q.granted -= q.grants[n].need
		n++
	}
	q.grants = slices.Delete(q.grants, 0, n)
}

// leave removes a port from the queue, and frees any capacity that is reserved for it.
func (q *waitQueue) leave(p *Port) {
	q.takeTurn(p)
	q.remove(p)
}

func (q *waitQueue) remove(p *Port) {
	if i := q.index(p); i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
	}
}

func (q *waitQueue) flush(call func(*Port)) {
	for _, t := range q.waiters {
		call(t.port)
	}
	*q = waitQueue{}
}

func (q *waitQueue) empty() bool { return len(q.waiters) == 0 && len(q.grants) == 0 }
