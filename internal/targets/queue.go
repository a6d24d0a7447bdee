package targets

import (
	"math"
	"slices"
	"time"
)

// laneTimeout is how long a waiting lane keeps its place without asking again. Until then it can hold up the other lanes.
const laneTimeout = 500 * time.Millisecond

// queue makes the lanes that wait for one target take turns: none gets more than a quantum ahead of the lane that has got least.
type queue struct {
	lanes   []*pace
	least   int64 // the lowest pace.served in lanes; it never falls
	changed bool  // least may be out of date
	scanned time.Duration
}

// allow adds the lane if needed, and returns how many records it may take before the others have had their turn. round is
// the number of records in which every lane should have one.
func (q *queue) allow(p *pace, round float64, now time.Duration) int {
	p.asked = now
	if q.changed || now-q.scanned >= maxRetry {
		q.scan(now)
	}
	joins := !p.queued
	if joins {
		p.queued, p.served, q.lanes = true, max(p.served, q.least), append(q.lanes, p)
		q.changed = true
	}
	if len(q.lanes) == 1 {
		q.least = p.served
		return math.MaxInt
	}
	end := q.least + int64(math.Ceil(round/float64(len(q.lanes))))
	if joins && p.waiting == 0 { // A newcomer goes last, but not a lane that only asked too late.
		p.served = max(p.served, end)
	}
	return int(max(end-p.served, 0))
}

// serve notes that a lane got n records, and how many it still has. A lane without any leaves the queue.
func (q *queue) serve(p *pace, n, waiting int) {
	q.changed = q.changed || p.served <= q.least && (n > 0 || waiting == 0)
	p.served, p.waiting = p.served+int64(n), waiting
	if waiting == 0 && p.queued {
		p.queued = false
		q.lanes = slices.DeleteFunc(q.lanes, func(other *pace) bool { return other == p })
	}
}

func (q *queue) scan(now time.Duration) {
	least := int64(math.MaxInt64)
	q.lanes = slices.DeleteFunc(q.lanes, func(p *pace) bool {
		if p.queued = now-p.asked < laneTimeout; p.queued {
			least = min(least, p.served)
		}
		return !p.queued
	})
	if len(q.lanes) > 0 {
		q.least = least
	}
	q.changed, q.scanned = false, now
}

// waiting returns how many records the lanes would send now, up to most.
func (q *queue) waiting(most int, now time.Duration) (n int) {
	q.scan(now)
	for _, p := range q.lanes {
		waiting := p.waiting
		if now < p.refusedUntil { // One record is enough to find out whether its target accepts any.
			waiting = 1
		}
		n += min(waiting, most-n)
	}
	return n
}
