package offset

import (
	"iter"
	"math"
)

// Exact progress is a reading position and the completed offsets below it. A cancelled, replaced or carried
// record counts as completed, and so does the record that cancelled or replaced it. A rebuild therefore reads
// only pending records, and depends neither on due order nor on the configured rules for due times.

// exactState holds what a commit with exact progress stores besides the list of completed offsets.
type exactState struct {
	// lastDue is the latest record that has fallen due. Records that were completed before they fell due all lie below
	// the offset unpredictedEnd. Cancelled and expired records and originals of copies are not counted among them.
	lastDue        Key
	unpredictedEnd int64
	effectsEnd     int64 // the offset after the last record that can cancel an earlier one
	// rereadEnd is the offset after the last reread record. movedEnd is the same for the reread records to which release
	// 0.1.0 would give an earlier due time or another lane. Both are stored because a rebuild may skip those records.
	rereadEnd, movedEnd int64
	// reopened is true if the next rebuild must read all records, as after a truncation. A completed record then
	// becomes pending again if its offset is at least reopenedFrom and its due time is later than doneUntil.
	reopened                bool
	reopenedFrom, doneUntil int64

	expiredRange expiredRange
}

type exactSet struct {
	exactState

	end     int64      // the reading position
	pending *offsetSet // the pending offsets; nil in a decoded set until Load has read the progress records

	// decoded is true if the set came from commit metadata. Its completions are then in the fields chain and tail.
	decoded bool
	chain   chain
	last    link
	tail    []span

	predictable  bool  // the Set also has a prediction of the same completions, for releases that cannot read exact offsets
	rollbackHold *Hold // in a decoded set, the hold that releases which cannot read exact offsets get instead of a prediction
	predict      bool  // the restored tracker must build a prediction; see ForPrediction
	unverified   bool  // the log may have been truncated unnoticed; see Unverified
}

// exact is a tracker's state for exact progress. The pointer is nil while commits use the prediction, so
// the methods that are called for each record accept a nil receiver.
type exact struct {
	exactState // some of its fields are out of date here; encoder.exactSet fills them in for each commit

	// These fields are set only during a rebuild, which finishes at the offset in the field end. The field restored has the
	// offsets known to be pending, and the field segments describes the unread offsets for releases without exact progress.
	end         int64
	restored    offsetSet
	segments    []segment
	predictable bool
	readsAll    bool

	open      offsetSet // the pending records that are due
	expired   offsetSet // the records that are dead-lettered before their due time, or will be; see MarkExpired
	postponed bool      // the caller has not passed some overdue records to Due, so the field open lacks them; see Postpone
}

// IsExact reports whether the tracker keeps exact progress. Its commits must then come from its Journal.
func (t *Tracker) IsExact() bool { return t.exact != nil }

// Ordered reports whether the caller must pass all records to Due in due order. That is so while the tracker keeps a prediction.
func (t *Tracker) Ordered() bool { return t.prediction.enabled }

// Postpone tells the tracker whether the caller is withholding any overdue records from Due. That is allowed only if Ordered
// is false. Meanwhile, commits tell a release without exact progress to put all overdue records on hold after a rollback.
func (t *Tracker) Postpone(some bool) {
	if t.exact != nil {
		t.exact.postponed = some
	}
}

// UseExact switches to exact progress and drops the prediction. Call it only if Journal returns a journal.
func (t *Tracker) UseExact() {
	if t.exact == nil {
		t.exact = exactFrom(&t.prediction, &t.window)
	}
	t.restored.original = nil
	t.prediction.disable()
}

// CanPredict reports whether UsePrediction may be called. If not, restore a new tracker from ForPrediction.
func (t *Tracker) CanPredict() bool { return t.prediction.enabled && !t.exact.restoring() }

// UsePrediction drops the exact progress and the Journal.
func (t *Tracker) UsePrediction() { t.exact, t.journal = nil, nil }

// ForPrediction returns the set for switching from exact progress to a prediction. A tracker restored from it reads every record
// again. It treats all due times up to now as reached, in case new rules have made a delivered record due later.
func (t *Tracker) ForPrediction(now int64) *Set {
	s := t.Snapshot()
	if s.exact != nil {
		s.exact.predict, s.exact.lastDue = true, later(s.exact.lastDue, Key{Due: now, Offset: maxOffset})
	}
	return s
}

// restoreExact restores the tracker from a set that has exact progress.
func (t *Tracker) restoreExact(s *Set) {
	from, p := s.exact, &t.prediction
	t.exact = restoredExact(s, t.start, t.rules.fingerprint)
	p.enabled, p.lastDue, p.completedEnd = from.predict, from.lastDue, from.end
	t.skips.effectsEnd = from.effectsEnd
	t.rules.skippedEnd, t.rules.movedEnd = from.rereadEnd, from.movedEnd
	t.copies.doubtBelow = max(t.copies.doubtBelow, s.Reached())
	t.restoreSkips(s)
	if from.end > t.start && from.decoded {
		t.journal = &Journal{enc: &t.encoder, whole: true, chain: from.chain, last: from.last, tail: from.tail, position: from.end}
	}
}

// doneInExact reports whether the restored exact progress lists a record as done, in a rebuild that reads every record.
func (t *Tracker) doneInExact(k Key, lane uint64) bool {
	p := &t.prediction
	if p.enabled {
		p.open.pin(lane) // Keep the lane even while it is empty, so that the rebuild recomputes its horizon exactly.
	}
	done, reopened := t.exact.judge(k, p.isDue(k))
	if reopened {
		t.journal = nil // The record is pending again, so drop the journal, which lists it as completed.
	}
	return done
}

// position returns the offset below which every record is known to be pending or completed.
func (s *state) position() int64 {
	if s.exact.restoring() {
		return s.exact.end
	}
	return s.next
}

// knownPending returns the pending offsets, including those that restored exact progress lists and a rebuild has not read yet.
func (s *state) knownPending() *offsetSet {
	if s.exact.restoring() {
		return &s.exact.restored
	}
	return &s.pending
}

// completedIn yields the completed offsets in [from, to) that are not below the watermark.
func (s *state) completedIn(from, to int64) iter.Seq[span] {
	return s.knownPending().gaps(max(from, s.low), to)
}

func exactFrom(p *prediction, w *window) *exact {
	x := &exact{}
	for _, l := range p.open.lanes {
		for _, at := range l.keys.appendOffsets(nil, p.lastDue) {
			if w.pending.has(at) {
				x.open.insert(at)
			}
		}
	}
	for _, at := range p.early.offsets(nil, w.low) {
		x.markUnpredicted(at)
	}
	return x
}

// restoredExact returns the exact progress of a set, for a tracker that begins reading at start.
func restoredExact(s *Set, start int64, fingerprint uint64) *exact {
	from := s.exact
	x := &exact{exactState: from.exactState, segments: s.segments, predictable: from.predictable}
	x.restoreExpired(s)
	if !s.sameRules(fingerprint) {
		x.unpredictedEnd = max(x.unpredictedEnd, from.end)
	}
	if from.end <= start {
		x.reopened = false
		return x
	}
	if start < s.Offset && !x.reopened { // Read all records again: a completed one may cancel one below the watermark.
		x.reopened, x.doneUntil, x.predictable = true, math.MaxInt64, false
		x.unpredictedEnd = max(x.unpredictedEnd, s.Offset)
	}
	x.end, x.readsAll = from.end, x.reopened || from.predict || from.unverified
	if from.pending != nil {
		x.restored = from.pending.clone()
	} else {
		b := builder{end: s.Offset}
		b.extend(from.end, from.tail) // Decode has checked the tail's size.
		x.restored = b.pending
	}
	return x
}

func (x *exact) restoring() bool { return x != nil && x.end > 0 }

// skips reports whether a rebuild is under way that reads only pending records.
func (x *exact) skips() bool { return x.restoring() && !x.readsAll }

// rereads reports whether a rebuild is under way that reads every record.
func (x *exact) rereads() bool { return x.restoring() && x.readsAll }

func (x *exact) markOpen(offset int64) {
	if x != nil {
		x.open.insert(offset)
	}
}

// markUnpredicted notes that a record was completed before its due time, so that no horizon can describe it.
func (x *exact) markUnpredicted(offset int64) {
	if x != nil {
		x.unpredictedEnd = max(x.unpredictedEnd, offset+1)
	}
}

func (x *exact) remove(offset int64) {
	if x != nil {
		if x.open.remove(offset); x.restoring() {
			x.restored.remove(offset)
		}
	}
}

// judge reports whether a record that a rebuild reads is done. reopened is true if the record had been completed
// and is now pending again, as can happen after a truncation.
func (x *exact) judge(k Key, isDue bool) (done, reopened bool) {
	switch {
	case k.Offset >= x.end, x.restored.has(k.Offset):
		return false, false
	case x.isExpired(k):
	case x.reopened && k.Offset >= x.reopenedFrom && k.Due > x.doneUntil:
		x.restored.insert(k.Offset)
		return false, true
	case k.Offset >= x.unpredictedEnd && !isDue:
		return false, false // A record that is not due was never sent: it was cancelled, or is new after a truncation.
	}
	return true, false
}

func (x *exact) endRestore() {
	x.end, x.restored, x.segments, x.readsAll, x.reopened = 0, offsetSet{}, nil, false, false
}

func (x *exact) bytes() int64 {
	if x == nil {
		return 0
	}
	return x.restored.bytes() + x.open.bytes() + x.expired.bytes()
}

func (enc *encoder) exactSet() *exactSet {
	enc.exact.trimExpired(enc.low, enc.prediction.lastDue)
	st := enc.exact.exactState
	st.lastDue, st.effectsEnd, st.reopenedFrom = enc.prediction.lastDue, enc.skips.effectsEnd, max(st.reopenedFrom, enc.next)
	st.rereadEnd, st.movedEnd = enc.rules.rereadEnd(), enc.rules.movedEnd
	return &exactSet{exactState: st, end: enc.position()}
}

func (enc *encoder) exactSnapshot() *Set {
	s := enc.header()
	var pending offsetSet
	if h := s.Hold; h != nil && h.Due == Everything && !h.Decided { // The held records are unread and below the watermark.
		pending.addSpan(span{h.From, min(h.Below, enc.low)})
		for run := range enc.knownPending().runs(enc.low, enc.position()) {
			pending.addSpan(run)
		}
	} else {
		pending = enc.knownPending().clone()
	}
	s.exact = enc.exactSet()
	s.exact.pending = &pending
	s.segments, s.exact.predictable = enc.rollbackSegments(nil, maxSnapshotExceptions)
	return s
}

// exactMemory implements Tracker.Memory for a tracker with exact progress. The result describes completions by due
// time, not by offset, because new records may reuse the offsets after an undetected truncation.
func (enc *encoder) exactMemory() *Set {
	s := enc.header()
	if enc.exact.postponed {
		return s
	}
	if seg, _ := enc.horizonSegment(nil, math.MaxInt); enc.start < seg.to {
		seg.from, seg.lanes = enc.start, enc.markerLanes(enc.start)
		s.segments = []segment{seg}
	}
	return s
}

// IsExact reports whether the set lists its completed offsets exactly, instead of describing them with horizons.
func (s *Set) IsExact() bool { return s.exact != nil }

// Unverified returns the set to use when a truncation of the log cannot be detected. A tracker restored from it
// reads every record again, and uses due times to recognise new records that reuse completed offsets.
func (s *Set) Unverified() *Set {
	if s.exact == nil {
		return s
	}
	r, x := *s, *s.exact
	r.exact, x.unverified = &x, true
	return &r
}

// below returns the exact progress that remains after the log is truncated at the offset end. It returns nil if
// Set.Load has not read the progress records; the caller then falls back on the commit's horizons.
func (x *exactSet) below(end int64) *exactSet {
	if x == nil || x.pending == nil && x.chain.records > 0 {
		return nil
	}
	cut := *x
	cut.end, cut.decoded = min(x.end, end), false
	cut.unpredictedEnd, cut.effectsEnd = min(x.unpredictedEnd, end), min(x.effectsEnd, end)
	cut.expiredRange.end = min(x.expiredRange.end, end)
	return &cut
}

func (x *exactSet) reopen(now int64) *exactSet {
	r := *x
	r.reopenedFrom, r.doneUntil = 0, now
	// Reset unpredictedEnd, because the rebuild will count no record as completed before its due time.
	r.reopened, r.decoded, r.predictable, r.unpredictedEnd = true, false, false, 0
	r.lastDue = later(x.lastDue, Key{Due: now, Offset: maxOffset})
	return &r
}
