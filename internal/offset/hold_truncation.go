package offset

// After a truncation the whole log is read again. A held record that a truncated copy, replacement or cancel had ended must be held
// again, and a delivered one must not. A commit lists both as complete, so only the tracker that ended them can tell them apart.
// That also applies after the hold: a copy that the truncation makes pending begins a new one, which covers all such copies.

// endedHeld has the records that a tracker has ended, among those that are held or that a new hold would cover.
type endedHeld struct {
	offsets offsetSet
	from    int64 // the log's end when the tracker began; records below it may have ended further ones
}

func (e *endedHeld) observeLog(start, end int64) {
	if e.from == 0 {
		e.from = end
	}
	if e.offsets.len() > 0 {
		e.offsets.removeSpan(span{0, start})
	}
}

// mayBeCopy reports whether a record that was read may be a copy that begins a hold when it is read again.
func (h *holds) mayBeCopy(offset int64) bool { return offset < max(h.copyEnd, h.foreignEnd) }

// endedHeldSoFar returns a copy for a snapshot. It is nil until the partition is rebuilt.
func (t *Tracker) endedHeldSoFar() *endedHeld {
	ended := &t.holds.ended
	if t.Restoring() || ended.from == 0 {
		return nil
	}
	from := ended.from
	if h := t.Hold(); h != nil {
		from = max(from, h.Below)
	}
	return &endedHeld{offsets: ended.offsets.clone(), from: from}
}

// heldAgain returns the completed records that the hold of a reopened exact set must cover, or nil if they are unknown.
func (s *Set) heldAgain() *offsetSet {
	x := s.exact
	known := x.endedHeld != nil && x.endedHeld.from <= x.end
	onlyOverdue := s.Hold == nil || s.Hold.Due <= x.doneUntil
	if !x.reopened || !known || !onlyOverdue {
		return nil
	}
	return &x.endedHeld.offsets
}

// staysComplete reports whether a record in the hold's range had completed for a reason that no truncation has removed.
func (x *exact) staysComplete(offset int64) bool {
	if !x.readsAll() || x.heldAgain == nil {
		return false
	}
	return x.listsAsDone(offset) && !x.heldAgain.has(offset)
}
