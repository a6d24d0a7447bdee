package pendingstore

import (
	"math"
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/figures"
)

// These are the costs of checking whether a record is cancelled, relative to the cost of counting a record. The check costs more in
// a sample of a large index, because of CPU cache misses.
const (
	checkCost        = 4
	sampledCheckCost = 16
)

// checkLimit returns the most records that a forecast may check for being cancelled, if there are n to check. The checks must
// take no longer than merely counting would take for the number of records given as limit.
func checkLimit(n, limit int) int {
	if n*checkCost <= limit {
		return limit
	}
	return max(limit/sampledCheckCost, 1)
}

func (s forecaster) sampleCancelled(from, to int64, limit int, found func(e bucket.Entry, weight int)) (exact bool) {
	return s.index.Sample(bucket.Sampler{From: from, To: to, Limit: limit, Record: func(e bucket.Entry, weight int) {
		if !s.offsets.IsPending(e.Offset) {
			found(e, weight)
		}
	}})
}

// cancellations counts the cancelled records that are still in memory, so that a forecast can subtract them. In the counts by lane,
// the last element sums up the lanes that the forecast does not list.
type cancellations struct {
	indexed, due         int   // cancelled entries in the index, and in the queues of due records
	byHour               []int // cancelled entries found in the index, by the hour in which they are due
	indexedBy, dueBy     []int // cancelled entries found in the index and in the queues, by lane
	indexExact, dueExact bool
}

func listed(lane uint32) int { return int(min(lane, figures.MaxTargets)) }

func (s forecaster) findCancelled(hours hourCells, limit int) cancellations {
	lanes := min(len(s.due.lanes.byID), figures.MaxTargets) + 1
	c := cancellations{
		byHour: make([]int, len(hours.counts)), indexedBy: make([]int, lanes), dueBy: make([]int, lanes),
		indexExact: true, dueExact: true,
	}
	total := s.cancelledEntries()
	if total <= 0 {
		return c
	}
	read := 0
	for lane, offset := range s.waiting {
		c.dueExact = read*checkCost < limit
		if !c.dueExact {
			break
		}
		read++
		if !s.offsets.IsPending(offset) {
			c.dueBy[listed(lane)]++
			c.due++
		}
	}
	if c.due == total {
		c.dueExact = true
		return c
	}
	c.indexExact = s.sampleCancelled(math.MinInt64, math.MaxInt64, checkLimit(s.index.Len(), limit), func(e bucket.Entry, weight int) {
		c.byHour[hours.cell(e.Due)] += weight
		c.indexedBy[listed(e.Lane)] += weight
		c.indexed += weight
	})
	if !c.indexExact {
		unread := s.entries - s.index.Len() - read
		c.indexed = min(max(c.indexed, total-c.due-unread), total-c.due)
	}
	if !c.dueExact {
		c.due = total - c.indexed
	}
	return c
}

// waiting yields the lane and offset of each due record that waits in a queue: it has left the index, but is not in flight.
func (s forecaster) waiting(yield func(lane uint32, offset int64) bool) {
	all := func(entries []bucket.Entry) bool {
		return !slices.ContainsFunc(entries, func(e bucket.Entry) bool { return !yield(e.Lane, e.Offset) })
	}
	for _, l := range s.due.active {
		if !all(l.ready.front) || !all(l.ready.rest[l.ready.head:]) || !all(l.evicted.refetched) || !all(l.evicted.tail) {
			return
		}
		for k := range l.evicted.keys.all {
			if !yield(l.id, k.Offset) {
				return
			}
		}
	}
	for _, tied := range s.due.refetching.ties {
		if !all(tied) {
			return
		}
	}
	for _, k := range s.awaitingDLQ.keys {
		if !yield(k.lane, k.offset) {
			return
		}
	}
	all(s.due.unplaced)
}
