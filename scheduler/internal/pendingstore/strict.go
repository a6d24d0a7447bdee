package pendingstore

import (
	"math"
	"slices"

	"delay-scheduler/bucket"
)

// A strict lane sends no record while an earlier one of its own waits. Two things could break that order:
//
//   - A pass returns payloads in log order. So all of the lane's refetching records form one tie, in which they wait for each other.
//     If the tie does not fit in memory, its end goes back to the evicted queue.
//   - A record that is overdue when it is read leaves the index after records that are due later. It is sorted in among them.
//
// Both may drop due payloads. A lane that must keep those, because Kafka may have deleted their records, gives up the order until
// it has nothing due. So does one whose tie does not fit beside a full index, because each pass would bring only a few records.

// windowGrowth is by how much a limited window grows for each record that got its payload.
const windowGrowth = 0.25

// strictOrder is the state of a strict lane.
type strictOrder struct {
	on   bool
	last bucket.Key // no due record of the lane is later
	// window is the most payloads to request at once, since more have not fitted in memory; 0: any number. A pass for many more
	// would read most of them in vain.
	window float64
}

// beginOrder is for a lane that has nothing due.
func (s *Store) beginOrder(l *Lane) {
	l.strict = strictOrder{on: s.cfg.DueOrder && !l.DLQ, last: bucket.Key{Due: math.MinInt64}, window: l.strict.window}
}

// SendWhileReading tells the store that records are sent although the reader is behind, so that their order is not promised.
func (s *Store) SendWhileReading(behind bool) { s.due.sendsWhileReading = behind }

func (o *strictOrder) observe(queued []bucket.Entry) {
	for i := 0; o.on && i < len(queued); i++ {
		if k := queued[i].Key(); o.last.Less(k) {
			o.last = k
		}
	}
}

func (o *strictOrder) widen(records int) {
	if o.window > 0 {
		o.window = min(o.window+windowGrowth*float64(records), maxRefetching)
	}
}

// room returns how many more payloads the lane may request.
func (o *strictOrder) room(missing int) int {
	if !o.on || o.window == 0 {
		return math.MaxInt
	}
	return int(o.window) - missing
}

// chargeRefetched is like evictor.chargeRefetched, but in a strict lane it also takes the memory of later records.
func (s *Store) chargeRefetched(l *Lane, w bucket.Wanted, bytes int64, awaited bool) bool {
	if s.evictor.chargeRefetched(l, w, bytes, awaited) {
		return true
	}
	if !s.due.refetching.missing[w.Offset].strict || s.awaitsSends(l, w.Offset) {
		return false
	}
	if s.mayEvictDue() && s.mem.indexFits() {
		payloads := s.mem.account.Used() - s.mem.index
		s.due.narrow(l, w.Offset, max(bytes, payloads/evictDivisor))
	} else {
		s.due.giveUpOrder(l)
	}
	return s.evictor.chargeRefetched(l, w, bytes, awaited)
}

// awaitsSends reports whether a strict lane's refetched payload should wait for the memory of the records before it, which are
// being sent.
func (s *Store) awaitsSends(l *Lane, offset int64) bool {
	sendable := l.Ready() + l.inFlight + len(l.evicted.refetched)
	return s.due.refetching.missing[offset].strict && sendable > 0 && !l.slow(s.due.boot)
}

// narrow evicts the end of a strict lane's tie until goal bytes are free. It keeps the records up to an awaited one.
func (b *backlog) narrow(l *Lane, awaited, goal int64) {
	tied := b.refetching.ties[l.tieOf(anyDue)]
	keep := len(tied)
	for least := b.refetching.position(awaited) + 1; keep > least && goal > 0; keep-- {
		goal -= payloadCost(tied[keep-1].Message)
	}
	b.evictTied(l, keep)
	l.strict.window = float64(keep)
}

// evictTied evicts the records of a strict lane's tie, except the first ones.
func (b *backlog) evictTied(l *Lane, keep int) {
	at := l.tieOf(anyDue)
	tied := b.refetching.ties[at]
	for i := keep; i < len(tied); i++ {
		b.refetching.forget(l, tied[i].Offset)
		b.evict(l, &tied[i])
	}
	clear(tied[keep:])
	b.activate(l)
	if keep == 0 {
		delete(b.refetching.ties, at)
	} else {
		b.refetching.ties[at] = tied[:keep]
	}
}

// giveUpOrder lets a strict lane's records overtake those with other due times.
func (b *backlog) giveUpOrder(l *Lane) {
	r := &b.refetching
	whole := l.tieOf(anyDue)
	tied := r.ties[whole]
	delete(r.ties, whole)
	l.strict.on = false
	for _, e := range tied {
		m, missing := r.missing[e.Offset]
		switch {
		case missing:
			r.forget(l, e.Offset)
			r.add(l, e, m.evicted)
		case !r.addIfTied(l, e):
			l.evicted.refetched = append(l.evicted.refetched, e)
		}
	}
	l.flushRefetched()
	b.activate(l)
}

// setAsideIfLate takes a due record that precedes others of its strict lane, and reports whether it did. Call placeLate after
// a series of calls.
func (b *backlog) setAsideIfLate(l *Lane, e bucket.Entry) bool {
	switch {
	case !l.strict.on:
		return false
	case l.strict.last.Less(e.Key()):
		l.strict.last = e.Key()
		return false
	}
	// Without its payload, the record displaces all later ones. A working target would get hardly any while a backlog is read.
	wouldStall := len(e.Message) == 0 && b.sendsWhileReading && !l.slow(b.boot)
	if wouldStall || !b.mayEvictDue() {
		b.placeLate()
		b.giveUpOrder(l)
		return false
	}
	b.late = append(b.late, e)
	return true
}

// placeLate sorts the records that were set aside into their lanes.
func (b *backlog) placeLate() {
	if len(b.late) == 0 {
		return
	}
	b.requeue()
	for id, entries := range byLane(b.late) {
		slices.SortFunc(entries, sendOrder{}.compare) // They may come from a lane that has given up its order.
		b.sortIn(b.lanes.byID[id], entries)
	}
	b.late = nil
}

// sortIn adds records in due order to the queues of a strict lane, from the last queue to the first.
func (b *backlog) sortIn(l *Lane, entries []bucket.Entry) {
	b.activate(l)
	l.flushRefetched()
	q := &l.evicted
	q.tail, entries = mergeBehindFirst(q.tail, entries)

	needsEviction := func(e bucket.Entry) bool { return len(e.Message) == 0 || q.keys.hasBefore(e.Key()) }
	if n := slices.IndexFunc(entries, needsEviction); n >= 0 {
		b.evictFrom(l, entries[n].Key())
		for i := n; i < len(entries); i++ {
			b.evict(l, &entries[i])
		}
		entries = entries[:n]
	}

	at := l.tieOf(anyDue)
	if tied, ok := b.refetching.ties[at]; ok {
		b.refetching.ties[at], entries = mergeBehindFirst(tied, entries)
	}
	l.ready.merge(entries)
}

// evictFrom evicts a strict lane's ready and refetching records from a key on.
func (b *backlog) evictFrom(l *Lane, k bucket.Key) {
	if keep := l.ready.countBefore(k); keep < l.Ready() {
		l.ready.truncate(keep, math.MaxInt64, func(int64) {}, func(e *bucket.Entry) { b.evict(l, e) })
	}
	b.evictTied(l, countBefore(b.refetching.ties[l.tieOf(anyDue)], k))
}

// mergeBehindFirst merges the entries that follow a queue's first record into that queue, and returns the others. Both are in due
// order.
func mergeBehindFirst(queue, entries []bucket.Entry) (merged, before []bucket.Entry) {
	if len(queue) == 0 {
		return queue, entries
	}
	n := countBefore(entries, queue[0].Key())
	return mergeInto(queue, 0, entries[n:]), entries[:n]
}

// mergeInto merges entries into queue[from:]. Both are in due order.
func mergeInto(queue []bucket.Entry, from int, entries []bucket.Entry) []bucket.Entry {
	end := len(queue)
	queue = append(queue, entries...)
	for i, e := range slices.Backward(entries) {
		at := from + countBefore(queue[from:end], e.Key())
		copy(queue[at+i+1:], queue[at:end])
		queue[at+i] = e
		end = at
	}
	return queue
}

// countBefore returns how many of the entries, which are in due order, precede k.
func countBefore(entries []bucket.Entry, k bucket.Key) int {
	n, _ := slices.BinarySearchFunc(entries, k, func(e bucket.Entry, k bucket.Key) int { return compareKeys(e.Key(), k) })
	return n
}
