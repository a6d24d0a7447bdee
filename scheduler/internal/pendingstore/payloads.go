package pendingstore

import (
	"cmp"
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Records returns the first n pending records with offsets in [from, to) whose payloads are in memory, in offset order. The records
// share memory with the payloads, and have no topic or partition. Each call visits every payload in the store.
func (s *Store) Records(from, to int64, n int) []delay.Record {
	if from >= to {
		return nil
	}
	var found []bucket.Entry
	keepFirst := func() {
		slices.SortFunc(found, func(a, b bucket.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
		if len(found) > n {
			to = found[n].Offset
			found = found[:n]
		}
	}
	visit := func(e bucket.Entry) {
		if from <= e.Offset && e.Offset < to && len(e.Message) > 0 && s.offsets.IsPending(e.Offset) {
			found = append(found, e)
			if len(found) == 2*n {
				keepFirst()
			}
		}
	}
	for e := range s.index.EachNear {
		visit(e)
	}
	s.due.each(visit)
	keepFirst()
	records := make([]delay.Record, len(found))
	for i, e := range found {
		records[i] = e.Message.Record()
		records[i].Offset = e.Offset
	}
	return records
}

// PinPayloads sets whether payloads must stay in memory. Pin them when Kafka has deleted their records, because they could not be
// refetched. While they are pinned and the budget is used up, new records are indexed without payloads.
func (s *Store) PinPayloads(pinned bool) { s.mem.pinned = pinned }

// each visits the offsets and payloads of the due records that are not in flight. It may leave out those without a payload.
func (b *backlog) each(visit func(bucket.Entry)) {
	queues := [][]bucket.Entry{b.unplaced}
	for _, l := range b.active {
		queues = append(queues, l.entries()...)
		for _, slot := range l.evicted.prefetched.slots {
			visit(bucket.Entry{Offset: slot.offset, Message: slot.message})
		}
	}
	for _, tied := range b.refetching.ties {
		queues = append(queues, tied)
	}
	for _, queue := range queues {
		for _, e := range queue {
			visit(e)
		}
	}
}
