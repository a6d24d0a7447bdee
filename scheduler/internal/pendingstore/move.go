package pendingstore

import (
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// A record that must wait moves to another lane, so that it does not block those behind it. It moves only from the head of its lane,
// and only in this order, so that no record of its key finds a shorter way:
//
//	main lane -> set aside (SetNamedAside) -> tenant (SortByTenant) -> failing partition (Isolate) -> its tenant

// divert moves each of next, the first ready records of l, to the lane that laneOf returns, or nil if that has taken the record. It
// returns how many stay in l.
func (b *backlog) divert(l *Lane, next []bucket.Entry, laneOf func(bucket.Entry) *Lane) (stay int) {
	b.hasReturned(l) // Update it for wasReturned.
	var moved []bucket.Entry
	for _, e := range next {
		to := laneOf(e)
		if to == l {
			next[stay] = e
			stay++
			continue
		}
		l.removePending(e.Due)
		l.due--
		if to == nil {
			continue
		}
		if l.wasReturned(e) {
			to.noteReturned(e.Key())
		}
		to.expiries.add(l.expiries)
		to.addPending(len(e.Message))
		to.due++
		e.Lane = to.id
		moved = append(moved, e)
	}
	if stay == len(next) {
		return stay
	}
	requeued := len(l.ready.front) > 0 // Such records may be due before those that were moved earlier.
	copy(next[len(next)-stay:], next[:stay])
	l.ready.drop(len(next) - stay)
	if stay == 0 {
		l.endRefusing()
	}
	b.lanes.removeIfEmpty(l)
	if requeued {
		b.insertAll(moved)
		return stay
	}
	for _, e := range moved {
		if to := b.lanes.byID[e.Lane]; !b.setAsideIfLate(to, e) {
			b.add(to, e)
		}
	}
	b.placeLate()
	return stay
}

// SetNamedAside moves the named records among next, a lane's first ready ones, to a lane of their own, so that the target's other
// records can pass them. It moves those that are due by a time, in epoch ms, and returns the rest.
func (s *Store) SetNamedAside(l *Lane, next []bucket.Entry, dueBy int64) []bucket.Entry {
	if l.aside || l.DLQ || l.Isolated() || l.tenant != nil {
		return next
	}
	staying := map[int64]bool{} // by due time; only a strict lane could keep a later record of the tie behind these
	return l.ready.peek(s.due.divert(l, next, func(e bucket.Entry) *Lane {
		if !e.Message.Named() || e.Due > dueBy || staying[e.Due] {
			staying[e.Due] = !l.strict.on
			return l
		}
		to := s.due.lanes.get(l.withAside(true))
		to.overdue = laneOverdue{}
		return to
	}))
}

// CutAside returns the start of next, a lane's first ready records, that may go on. Named records do not overtake those that were set
// aside, and those do not overtake any in a strict lane, or any that came back unsent.
func (s *Store) CutAside(l *Lane, next []bucket.Entry) []bucket.Entry {
	if !l.aside && !s.HasNames() {
		return next
	}
	other := s.due.lanes.byName[l.withAside(!l.aside)]
	if other == nil || other.Waiting() == 0 {
		return next
	}
	n := 0
	strict := l.strict.on && other.strict.on
	switch {
	case strict:
		n = countBefore(next, s.due.firstWaiting(other))
	case l.aside && !s.due.hasReturned(other):
		return next
	}
	mayPass := func(e bucket.Entry) bool { return !e.Message.Named() || !strict && l.wasReturned(e) }
	for !l.aside && n < len(next) && mayPass(next[n]) {
		n++
	}
	if n == 0 {
		l.Sent(0, s.due.boot) // Its payloads may be dropped to make room for the earlier records.
	}
	return next[:n]
}

// firstWaiting returns the first of a strict lane's due records that are not in flight, or bucket.Endless.
func (b *backlog) firstWaiting(l *Lane) bucket.Key {
	q := &l.evicted
	tied := b.refetching.ties[l.tieOf(anyDue)]
	switch {
	case l.Ready() > 0:
		return l.ready.peek(1)[0].Key()
	case len(q.refetched) > 0:
		first := slices.MinFunc(q.refetched, l.order.compare)
		return first.Key()
	case len(tied) > 0:
		return tied[0].Key()
	case q.keys.Len() > 0:
		return q.keys.first()
	case len(q.tail) > 0:
		return q.tail[0].Key()
	}
	return bucket.Endless
}

// Isolate moves the records for failing partitions of the target among next, a lane's first ready ones, each to the lane of its
// partition. It returns the rest.
func (s *Store) Isolate(l *Lane, next []bucket.Entry, failing func(target string) []delay.Part) []bucket.Entry {
	if l.DLQ || l.Isolated() {
		return next
	}
	main := l.homeName()
	parts := failing(l.Target)
	for _, other := range s.due.lanes.isolated { // A recovered partition keeps its own lane until that is empty.
		if other.withPart(delay.Part{}) != main || slices.Contains(parts, other.Part) {
			continue
		}
		if other.Waiting() > 0 || other.tenants.hasWaiting() {
			parts = append(slices.Clip(parts), other.Part)
		}
	}
	if len(parts) == 0 {
		return next
	}
	return l.ready.peek(s.due.divert(l, next, func(e bucket.Entry) *Lane {
		key := e.Message.Key()
		placement := e.Message.Place(l.Partitioner, l.Target)
		at := slices.IndexFunc(parts, func(part delay.Part) bool { return placement.In(part, key) })
		if at < 0 {
			return l
		}
		return s.due.lanes.get(main.withPart(parts[at]))
	}))
}

// awaitsReturned reports whether a lane must wait for the records that the forwarder has returned unsent to the lanes that feed it,
// because those may be earlier ones of the same keys.
func (b *backlog) awaitsReturned(main laneName) bool {
	return b.hasReturned(b.lanes.byName[main]) || b.hasReturned(b.lanes.byName[main.withAside(true)])
}

// hasReturned reports whether a lane, which may be nil, still has a record that the forwarder has returned unsent.
func (b *backlog) hasReturned(l *Lane) bool {
	if l == nil || !l.hasReturned {
		return false
	}
	end := bucket.Key{Due: l.returnedUpTo.Due, Offset: l.returnedUpTo.Offset + 1}
	before := func(e bucket.Entry) bool { return l.order.less(e.Key(), end) }
	l.hasReturned = len(l.ready.front) > 0 && before(l.ready.front[0]) || l.evicted.keys.hasBefore(end) ||
		slices.ContainsFunc(l.evicted.refetched, before) || b.refetching.hasBefore(l, end)
	return l.hasReturned
}

// wasReturned reports whether one of the lane's records may have come back unsent.
func (l *Lane) wasReturned(e bucket.Entry) bool {
	return l.hasReturned && !l.order.less(l.returnedUpTo, e.Key())
}

func (l *Lane) noteReturned(k bucket.Key) {
	if !l.hasReturned || l.order.less(l.returnedUpTo, k) {
		l.returnedUpTo = k
		l.hasReturned = true
	}
}
