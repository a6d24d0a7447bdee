package offset

import "slices"

// EncodeWhole returns a commit of all completions, and reports whether it fits in limit characters. Unlike Encode, it
// drops none to fit. It first calls assume, which may pass the records of an open transaction to Assume and Overtaken.
// Those records count as done in this commit only. The tracker is unchanged, so an aborted transaction needs no undoing.
func (t *Tracker) EncodeWhole(limit int, assume func()) (Encoded, bool) {
	before := t.prediction.savepoint()
	assume()
	shows := t.prediction.hideLeading()
	e, whole := t.encoder.encodeWhole(limit)
	t.prediction.rollBack(before, shows)
	t.holds.assumedRefusals, t.readings.assumed = nil, nil
	return e, whole
}

// Assume marks a record as completed until EncodeWhole returns. The record must have been given to Due.
func (t *Tracker) Assume(offset, due int64, lane uint64) {
	if t.prediction.assume(keyAndLane(offset, due, lane)) {
		t.holds.assumeRefusal(offset)
		if offset < t.readings.nullsEnd {
			t.readings.assumed = append(t.readings.assumed, offset)
		}
	}
}

// assumption is an undo entry for Tracker.Assume: a record that it removed, and the lane to which the record must return.
type assumption struct {
	key  Key
	lane *lane
}

// savepoint is a backup of the fields that Tracker.Assume changes temporarily, so that EncodeWhole can restore them.
type savepoint struct {
	done         Key
	own          ownCompletions
	completedEnd int64
}

func (p *prediction) savepoint() savepoint {
	for _, l := range p.open.lanes {
		l.saved = l.done
	}
	return savepoint{p.done, p.own, p.completedEnd}
}

// assume marks a record as completed until the next call of rollBack. It reports whether the record was due and still pending.
func (p *prediction) assume(k Key, lane uint64) bool {
	l := p.open.lane(lane)
	if l == nil || !l.lead().add(&l.keys, k) {
		if l = p.open.take(k, lane); l == nil {
			return false
		}
		p.assumed, l.lead().ended = append(p.assumed, assumption{k, l}), true
	}
	p.open.raiseLane(l, k)
	p.done, p.assuming = later(p.done, k), true
	p.noteCompletion(k)
	return true
}

// hideLeading temporarily removes the first records of each lane if they were passed to Tracker.Assume, so that
// the commit being encoded counts them as done. It returns the functions that put them back.
func (p *prediction) hideLeading() (shows []func()) {
	for _, l := range p.open.lanes {
		if l.leading != nil {
			shows = append(shows, l.keys.hideFirst(l.leading.n))
		}
	}
	return shows
}

// rollBack restores the prediction after EncodeWhole, so that the records passed to Assume are pending again.
func (p *prediction) rollBack(to savepoint, shows []func()) {
	for _, show := range shows {
		show()
	}
	for _, a := range slices.Backward(p.assumed) { // In reverse order each key goes in at the front, which is cheap.
		a.lane.keys.insert(a.key)
	}
	for _, l := range p.open.lanes {
		l.done, l.leading = l.saved, nil
	}
	p.done, p.own, p.completedEnd, p.assumed, p.assuming = to.done, to.own, to.completedEnd, nil, false
}

// leading counts how many of a lane's first records Tracker.Assume has marked as completed for one commit. Hiding
// that prefix while the commit is encoded costs far less than removing each record and putting it back.
type leading struct {
	n, block, at int
	ended        bool // counting has stopped, because removing a key from the lane may have moved the other keys
}

func (l *lane) lead() *leading {
	if l.leading == nil {
		l.leading = new(leading)
	}
	return l.leading
}

// add counts k as one more of the first keys of the sorted set s, if k is the next uncounted key. It reports whether it was.
func (p *leading) add(s *keySet, k Key) bool {
	if p.ended || p.n == s.len() || s.blocks[p.block].keys()[p.at] != k {
		return false
	}
	if p.n, p.at = p.n+1, p.at+1; p.at == s.blocks[p.block].len() {
		p.block, p.at = p.block+1, 0
	}
	return true
}
