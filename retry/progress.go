package retry

import (
	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// task is a record that is not done yet.
type task struct {
	rec    *delay.Record // nil once it is done: it pins a whole batch
	offset int64

	before, after *task // the neighbours among those not done, by offset

	calls  int   // of the handler, one shortly after the other
	rounds int32 // of those, with KeepOrder
	first  int64 // epoch ms of the first failure here; 0: none
	weight int64 // bytes charged while it waits
}

// progress knows which records of a partition are done. It keeps only those that are not,
// so a record that waits for days costs no more than one that waits for a moment.
type progress struct {
	id    offset.TopicID
	nonce uint64

	first, last *task // not done, by offset
	next        int64 // the reading position
	done        int64 // the greatest offset that is done; -1: none

	known  *offset.Set     // what a former owner had done above its commit; nil: nothing
	former *offset.Tracker // answers by it until all of that has been read again; nil: it has
}

func newProgress(id offset.TopicID, nonce uint64, start int64, known *offset.Set) progress {
	g := progress{id: id, nonce: nonce, next: start, done: -1, known: known}
	if known != nil {
		if g.former = g.tracker(start); !g.former.Restoring() {
			g.known, g.former = nil, nil
		}
	}
	return g
}

func (g *progress) tracker(start int64) *offset.Tracker {
	t := offset.New(offset.Options{TopicID: g.id, Start: start, Nonce: g.nonce})
	if g.known != nil {
		t.Restore(g.known)
	}
	return t
}

// read says that a record was read, and whether it was done before a restart. Offsets
// ascend; one that was read before counts as done.
func (g *progress) read(at int64) (done bool) {
	if at < g.next {
		return true
	}
	g.next = at + 1
	if g.former != nil && g.former.Read(at, offset.Refused, 0, false) {
		g.done = max(g.done, at)
		return true
	}
	return false
}

// add takes up a record that read has let through.
func (g *progress) add(t *task) {
	t.before = g.last
	if g.last == nil {
		g.first = t
	} else {
		g.last.after = t
	}
	g.last = t
}

// advance moves the reading position: what was not read below it does not exist.
func (g *progress) advance(next int64) {
	g.next = max(g.next, next)
	if g.former != nil {
		g.former.Advance(g.next)
		if !g.former.Restoring() {
			g.known, g.former = nil, nil
		}
	}
}

// truncate forgets the offsets from end on. None of them may be pending.
func (g *progress) truncate(end int64) {
	g.next, g.done = min(g.next, end), min(g.done, end-1)
	for t := g.last; t != nil && t.offset >= g.done; t = t.before {
		if t.offset == g.done {
			g.done--
		}
	}
	if g.known != nil {
		g.known = g.known.Below(end)
		g.former = g.tracker(g.next)
	}
}

// finish says that a record is done.
func (g *progress) finish(t *task) {
	if t.before == nil {
		g.first = t.after
	} else {
		t.before.after = t.after
	}
	if t.after == nil {
		g.last = t.before
	} else {
		t.after.before = t.before
	}
	g.done = max(g.done, t.offset)
	t.rec, t.before, t.after = nil, nil, nil
}

// encode writes what is done as a commit of at most limit characters of metadata, as if
// the records in also were done too: a transaction makes that true, or does not happen.
//
// Everything read and not in the list is done, so it is enough to show a tracker the list
// and the greatest offset that is done: what it was never shown counts as done up to there.
func (g *progress) encode(limit int, also map[*task]bool) offset.Encoded {
	done, first := g.done, g.first
	for t := range also {
		done = max(done, t.offset)
	}
	for first != nil && also[first] {
		first = first.after
	}
	start := g.next
	if first != nil {
		start = first.offset
	}
	tracker := g.tracker(start)
	shown := done < start
	for t := first; t != nil; t = t.after {
		if also[t] {
			continue
		}
		if !shown && done < t.offset {
			shown = true
			finished(tracker, done)
		}
		tracker.Read(t.offset, offset.Refused, 0, false)
	}
	if !shown {
		finished(tracker, done)
	}
	tracker.Advance(g.next)
	return tracker.Encode(limit)
}

func finished(t *offset.Tracker, at int64) {
	if !t.Read(at, offset.Refused, 0, false) {
		t.Complete(at, offset.Refused, 0)
	}
}
