package targets

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// laneTimeout is how long a waiting sender keeps its place in a queue without asking again. Until then, the other senders
// may have to wait for it to take its turn.
const laneTimeout = 500 * time.Millisecond

const (
	// leastPart is the smallest part of a rate that a sender gets, whatever its weight.
	leastPart = 0.001
	// rebaseAt keeps pace.served low enough to count single records of the heaviest sender.
	rebaseAt = 1e6
)

// queue shares a target's rate limit fairly among this process's senders (the lanes of its source partitions). No sender may
// get more than a small batch of records ahead of the one that has been allowed the fewest for its weight.
type queue struct {
	lanes   []*pace
	least   float64 // the lowest pace.served
	weight  float64 // the sum of the senders' weights
	changed bool    // least or weight may be out of date
	scanned time.Duration
}

// allow adds the sender p to the queue if needed. It returns how many records p may send before the other senders have had
// their turn. round is how many records all senders together may send in one round of turns.
func (q *queue) allow(p *pace, round float64, now time.Duration) int {
	p.asked = now
	if q.changed || now-q.scanned >= maxRetry {
		q.scan(now)
	}
	joins := !p.queued
	if joins {
		p.queued = true
		p.served = max(p.served, q.least)
		q.lanes = append(q.lanes, p)
		q.weight += cmp.Or(p.weight, 1)
		q.changed = true
	}
	if len(q.lanes) == 1 {
		q.least = p.served
		return math.MaxInt
	}
	lanes := float64(len(q.lanes))
	end := q.least + math.Ceil(round/lanes)*lanes/q.weight
	weight := q.weightOf(p)
	p.served = min(p.served, end+1/weight) // A record that was sent under other weights costs no more than it would now.
	if joins && p.waiting == 0 {           // A new sender waits for the next round. One that timed out with records waiting is not new.
		p.served = max(p.served, end)
	}
	return int(math.Ceil(max(end-p.served, 0) * weight))
}

func (q *queue) weightOf(p *pace) float64 { return max(cmp.Or(p.weight, 1), leastPart*q.weight) }

// serve notes that the sender p was allowed n records, and how many it still has waiting. With none waiting, p leaves the queue.
func (q *queue) serve(p *pace, n, waiting int) {
	q.changed = q.changed || waiting == 0 || p.served <= q.least && n > 0
	p.served += float64(n) / q.weightOf(p)
	p.waiting = waiting
	if waiting == 0 && p.queued {
		p.queued = false
		q.lanes = slices.DeleteFunc(q.lanes, func(other *pace) bool { return other == p })
	}
}

// putFirst gives the next turn back to the sender p, which has just had it.
func (q *queue) putFirst(p *pace, now time.Duration) {
	q.allow(p, 0, now)
	p.served = q.least - 1
	p.waiting = 1
	q.changed = true
}

func (q *queue) scan(now time.Duration) {
	least := math.Inf(1)
	q.weight = 0
	q.lanes = slices.DeleteFunc(q.lanes, func(p *pace) bool {
		p.queued = now-p.asked < laneTimeout
		if p.queued {
			least = min(least, p.served)
			q.weight += cmp.Or(p.weight, 1)
		}
		return !p.queued
	})
	if len(q.lanes) > 0 {
		q.least = least
	}
	if q.least > rebaseAt {
		for _, p := range q.lanes {
			p.served -= q.least
		}
		q.least = 0
	}
	q.changed = false
	q.scanned = now
}

// waiting returns how many records the queued senders want to send now, but no more than most.
func (q *queue) waiting(most int, now time.Duration) (n int) {
	q.scan(now)
	for _, p := range q.lanes {
		waiting := p.waiting
		if now < p.refusedUntil { // p recently could not send what it was allowed. One record is enough to test the target again.
			waiting = 1
		}
		n += min(waiting, most-n)
	}
	return n
}
