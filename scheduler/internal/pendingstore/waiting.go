package pendingstore

import (
	"math"

	"delay-scheduler/bucket"
)

// EachWaiting calls visit with the offset of each pending record that was due by a time, in epoch ms, and is neither in flight nor
// held for an operator. Its cost grows with the number of due records.
func (s *Store) EachWaiting(dueBy int64, visit func(offset int64)) {
	key := func(k bucket.Key) {
		if k.Due <= dueBy && !s.cancelled(k.Offset) {
			visit(k.Offset)
		}
	}
	entries := func(queue []bucket.Entry) {
		for i := range queue {
			key(queue[i].Key())
		}
	}
	s.SampleDue(0, dueBy, math.MaxInt32, key)
	entries(s.due.unplaced)
	for _, l := range s.due.active {
		for _, queue := range l.entries() {
			entries(queue)
		}
		for k := range l.evicted.keys.all {
			key(k)
		}
	}
	for _, tied := range s.due.refetching.ties {
		entries(tied)
	}
	for _, k := range s.awaitingDLQ.keys {
		key(bucket.Key{Due: k.due, Offset: k.offset})
	}
}
