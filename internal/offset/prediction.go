package offset

import "cmp"

// prediction tracks records in due order, so that a commit can describe them briefly. The commit says that all records up to
// some due time (the horizon) are done, and lists the offsets for which that is wrong.
type prediction struct {
	*dueOrder // the tracker's

	// enabled is false if the tracker commits only exact offsets. The fields open, early and history then hold no records.
	enabled bool
	open    openSet // all pending records up to lastDue
	early   earlySet
	history dueHistory

	completedEnd int64 // an offset above every completed record, including those that earlier owners completed
	own          ownCompletions

	assumed  []assumption // records of an open transaction that are out of their lanes while EncodeWhole builds a commit
	assuming bool         // the commit being built counts a record of an open transaction as completed (see Tracker.Assume)
	// assumedPending counts those records, except the ones that were cancelled in the meantime.
	assumedPending int
}

// ownCompletions summarises the records that this tracker completed itself, as opposed to an earlier owner. done is the latest
// of them in due order, and end is the offset after the highest.
type ownCompletions struct {
	done  Key
	end   int64
	count int64
}

func newPrediction(order *dueOrder) prediction {
	return prediction{dueOrder: order, enabled: true, own: ownCompletions{done: noKey}, history: dueHistory{every: samplesEvery}}
}

// disable frees the memory for tracking records in due order. It keeps only the lane ids of failing target partitions.
func (p *prediction) disable() {
	p.enabled = false
	p.open = openSet{parts: p.open.parts}
	p.early = earlySet{}
	p.history = dueHistory{every: samplesEvery}
}

// catchUp is called after more records have fallen due. Unlike promote, it is inlined.
func (p *prediction) catchUp() {
	if p.early.len() > 0 {
		p.promote()
	}
}

// promote removes from p.early the records that were completed before their due time and have now fallen due. Commits then
// describe them by a due-time cutoff, and no longer list their offsets.
func (p *prediction) promote() {
	for p.early.len() > 0 {
		k := p.early.keys.min()
		if !p.isDue(k) {
			return
		}
		lane := p.early.take(k)
		p.raiseDone(k)
		p.markDone(k, lane)
		p.open.raiseParts(k, lane)
	}
}

func (p *prediction) markOpen(k Key, lane uint64) {
	if p.enabled && p.open.insert(k, lane, p.done) {
		p.history.add(p.lastDue)
	}
}

// complete removes a record from its lane and advances the latest completed record, p.done. It reports
// whether a lane had the record.
func (p *prediction) complete(k Key, lane uint64) bool {
	if !p.open.complete(k, lane) {
		return false
	}
	p.raiseDone(k)
	return true
}

// markDone notes that an earlier owner completed a record. The record was never added to this tracker's lanes.
func (p *prediction) markDone(k Key, lane uint64) {
	if p.enabled {
		p.history.add(p.lastDue)
	}
	if !p.isDue(k) {
		p.addEarly(k, lane)
		return
	}
	p.open.raise(k, lane)
}

// addEarly remembers a record that was completed before its due time. Commits must list it by offset until that time is reached.
func (p *prediction) addEarly(k Key, lane uint64) {
	if p.enabled {
		p.early.add(k, lane)
	}
}

func (p *prediction) noteCompletion(k Key) {
	p.own = ownCompletions{later(p.own.done, k), max(p.own.end, k.Offset+1), p.own.count + 1}
	p.completedEnd = max(p.completedEnd, p.own.end)
}

// raisePlaced counts the record k as completed in the lanes of failing target partitions. It does so for each such partition to
// which the record may have been sent, judging by at.
func (p *prediction) raisePlaced(k Key, lane uint64, at Placement) {
	for id, part := range p.open.parts {
		if part.mayTake(lane, at) && !p.done.less(k) {
			p.open.raise(k, id)
		}
	}
}

// raiseUnplaced is like raisePlaced, for a record whose target partition is unknown.
func (p *prediction) raiseUnplaced(k Key, lane uint64) {
	if !p.done.less(k) {
		p.open.raiseParts(k, lane)
	}
}

// keepLane keeps a lane even while it is empty, so that it remembers the latest record that it completed.
func (p *prediction) keepLane(lane uint64) {
	if p.enabled {
		p.open.pin(lane)
	}
}

// restoreCompletedEnd notes how far the completed records of a restored set may reach.
func (p *prediction) restoreCompletedEnd(s *Set) {
	p.completedEnd = max(p.completedEnd, cmp.Or(s.completedEnd, s.described()))
}

// restoreLanes creates the lanes that are named in seg, an offset range of the restored commit.
func (p *prediction) restoreLanes(seg *segment) {
	for _, l := range seg.horizons() {
		p.open.pin(l.id)
	}
	for _, part := range seg.parts {
		p.open.pin(p.open.addPartition(part.partOf))
	}
}

// completedAfter returns an upper bound on the number of completed records that fell due after the moment recorded in s.
func (p *prediction) completedAfter(s dueSample) int64 {
	n := p.history.total - s.total
	for _, l := range p.open.lanes {
		n -= int64(l.keys.countAfter(s.lastDue))
	}
	return n
}

func (p *prediction) bytes() int64 {
	return p.open.bytes() + p.early.bytes() + int64(cap(p.history.ring))*sampleBytes
}

// Discard removes a cancelled record from its lane. Unlike Complete, it does not advance the due time up to which
// commits count records as done.
func (t *Tracker) Discard(offset, due int64, lane uint64) {
	t.prediction.open.discard(keyAndLane(offset, due, lane))
}
