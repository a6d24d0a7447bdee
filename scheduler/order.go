package scheduler

import (
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// A lane's due records wait in stages, from the next to be sent to the last:
//
//	again, fresh -> back -> partition.ties -> shelf -> behind
//
// Among records with the same due time, offsets ascend along these stages. enqueue adds a
// record that follows all others of its due time; insert adds records that may not.

// insert adds records with payloads to a lane, each at its place in the order. It reuses entries.
func (p *partition) insert(l *lane, entries []bucket.Entry) {
	p.queue(l)
	if !l.queuesBehind() && len(p.ties) == 0 {
		l.giveBack(entries)
		return
	}
	slices.SortFunc(entries, inOrder)
	last := entries[len(entries)-1]
	precedes := func(e bucket.Entry) bool { return inOrder(e, last) < 0 }
	if slices.ContainsFunc(l.back, precedes) {
		l.letGo()
	}
	if slices.ContainsFunc(l.behind, precedes) {
		p.shelveBehind(l, len(l.behind)) // The shelf sorts them.
	}
	ready := l.readyUpTo(entries[0].Due, last.Due)
	front := entries[:0]
	for _, e := range entries {
		at := tie{e.Due, l.id}
		tied := p.ties[at]
		i, _ := slices.BinarySearchFunc(tied, e, inOrder)
		// An evicted record with an earlier due time goes first, unless that would put e
		// behind a later offset of its own due time.
		evict := l.shelf.hasBefore(e.Key()) || l.asked > 0 && l.shelf.popped.Less(e.Key())
		switch {
		case evict && i == len(tied) && e.Offset >= ready[e.Due]:
			p.account.Release(p.letDown(&e))
			p.metrics.spilled.Inc()
			l.shelf.push(e.Key())
		case i > 0:
			p.ties[at] = slices.Insert(tied, i, e)
		default:
			front = append(front, e)
		}
	}
	if len(front) > 0 {
		l.giveBack(front)
	}
}

// readyUpTo maps each due time in a range to the greatest offset that is ready to be sent.
// It is only needed, and only computed, while the lane has evicted records.
func (l *lane) readyUpTo(from, to int64) map[int64]int64 {
	if !l.shelved() {
		return nil
	}
	ready := map[int64]int64{}
	for _, entries := range [...][]bucket.Entry{l.again, l.fresh[l.head:], l.back} {
		for i := range entries {
			if e := &entries[i]; from <= e.Due && e.Due <= to {
				ready[e.Due] = max(ready[e.Due], e.Offset)
			}
		}
	}
	return ready
}

func (l *lane) noteReturned(k bucket.Key) {
	if !l.hasReturned || l.returnedUpTo.Less(k) {
		l.returnedUpTo, l.hasReturned = k, true
	}
}

// awaitsReturned reports whether the lane of one target partition must wait for returned
// records in the target's own lane. They may be for that partition and precede what waits
// for it, which is known only once sortOut has seen their payloads.
func (p *partition) awaitsReturned(isolated *lane) bool {
	name := isolated.laneName
	name.part = delay.Part{}
	l := p.lanes.byName[name]
	if l == nil || !l.hasReturned {
		return false
	}
	end := bucket.Key{Due: l.returnedUpTo.Due, Offset: l.returnedUpTo.Offset + 1}
	before := func(e bucket.Entry) bool { return e.Key().Less(end) }
	if len(l.again) > 0 && before(l.again[0]) || l.shelf.hasBefore(end) || slices.ContainsFunc(l.back, before) {
		return true
	}
	for at, tied := range p.ties {
		if at.lane == l.id && before(tied[0]) {
			return true
		}
	}
	l.hasReturned = false
	return false
}
