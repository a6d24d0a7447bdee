package offset

import "slices"

// EncodeWhole returns a commit of all completed records, and reports whether it fits in limit characters. Unlike Encode, it
// never leaves any out to fit.
//
// It first calls the callback assume, in which the caller may mark the records of an open Kafka transaction as done (see Assume).
// Those marks apply to this commit only, so nothing has to be undone if the transaction aborts.
func (t *Tracker) EncodeWhole(limit int, assume func()) (Encoded, bool) {
	t.predictionEncoder.forgetOutdatedCommit()
	before := t.prediction.savepoint()
	assume()
	shows := t.prediction.hideLeading()
	e, whole := t.predictionEncoder.encodeWhole(limit)
	if !whole {
		e, whole = t.predictionEncoder.encodeAllReadDone(limit)
	}
	t.prediction.rollBack(before, shows)
	t.holds.assumedRefusals = nil
	return e, whole
}

// Assume makes a record count as completed in the one commit that EncodeWhole is building. Call it from EncodeWhole's callback,
// for a record that was already passed to Due.
func (t *Tracker) Assume(offset, due int64, lane uint64) {
	if t.prediction.assume(keyAndLane(offset, due, lane)) {
		if t.pending.has(offset) {
			t.prediction.assumedPending++
		}
		t.holds.assumeRefusal(offset)
	}
}

// assumption is an undo entry. Tracker.Assume removes a record from its lane temporarily, and this says where to put it back.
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
		l = p.open.take(k, lane)
		if l == nil {
			return false
		}
		p.assumed = append(p.assumed, assumption{k, l})
		l.lead().ended = true
	}
	p.open.raiseLane(l, k)
	p.raiseDone(k)
	p.assuming = true
	p.noteCompletion(k)
	return true
}

// hideLeading temporarily removes from the front of each lane the records that were passed to Tracker.Assume, so that the commit
// being encoded counts them as done. It returns the functions that put the records back.
func (p *prediction) hideLeading() (shows []func()) {
	for _, l := range p.open.lanes {
		if l.leading != nil {
			shows = append(shows, l.keys.hideFirst(l.leading.n))
		}
	}
	return shows
}

// rollBack undoes the temporary changes of EncodeWhole, so that the records passed to Tracker.Assume are pending again.
func (p *prediction) rollBack(to savepoint, shows []func()) {
	for _, show := range shows {
		show()
	}
	for _, a := range slices.Backward(p.assumed) { // In reverse order each key goes in at the front, which is cheap.
		a.lane.keys.insert(a.key)
	}
	for _, l := range p.open.lanes {
		l.done = l.saved
		l.leading = nil
	}
	p.done = to.done
	p.own = to.own
	p.completedEnd = to.completedEnd
	p.assumed = nil
	p.assuming = false
	p.assumedPending = 0
}

// leading counts the records at the front of a lane that Tracker.Assume has temporarily marked as completed. They are hidden all
// at once while the commit is encoded, which costs far less than removing each record and putting it back.
type leading struct {
	n, block int
	rest     []Key // the keys before that block that are not counted yet
	ended    bool  // stop counting: a key was removed from the lane, so the position in the fields block and rest may be wrong
}

func (l *lane) lead() *leading {
	if l.leading == nil {
		l.leading = new(leading)
	}
	return l.leading
}

// add increments p.n, the count of keys at the front of the sorted set s, if k is the first key not counted yet. It reports
// whether it counted k.
func (p *leading) add(s *keySet, k Key) bool {
	if p.ended || p.n == s.len() {
		return false
	}
	if len(p.rest) == 0 {
		p.rest = s.blocks[p.block].keys()
		p.block++
	}
	if p.rest[0] != k {
		return false
	}
	p.n++
	p.rest = p.rest[1:]
	return true
}
