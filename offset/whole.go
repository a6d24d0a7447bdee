package offset

import "slices"

// assumption is a record that EncodeWhole has taken out of its lane for the moment.
type assumption struct {
	key  Key
	lane *lane
}

// EncodeWhole is Encode for a commit that may forget no completion, and reports whether it fits.
// assume may report the records of a transaction with Assume and Overtaken. The commit calls
// them done, but the tracker is left as it was, so an abort needs no undoing. The watermark stays
// below them until the next commit.
func (t *Tracker) EncodeWhole(limit int, assume func()) (Encoded, bool) {
	done, own, end := t.done, t.ownDone, t.completedEnd
	for _, l := range t.open.lanes {
		l.saved = l.done
	}
	assume()
	e, whole := t.encodeWhole(limit)
	for _, a := range slices.Backward(t.assumed) { // Ascending keys go back at the front.
		a.lane.keys.insert(a.key)
	}
	for _, l := range t.open.lanes {
		l.done = l.saved
	}
	t.done, t.ownDone, t.completedEnd = done, own, end
	if clear(t.assumed); cap(t.assumed) > usualOffsets || len(t.assumed) == 0 {
		t.assumed = nil
	}
	t.assumed = t.assumed[:0]
	return e, whole
}

// Assume is Complete for the function given to EncodeWhole. The record must have left the index.
func (t *Tracker) Assume(offset, due int64, lane uint64) {
	k := Key{Due: due, Offset: offset}
	if due == Refused {
		lane = refusedLane
	}
	if l := t.open.take(k, lane); l != nil {
		t.assumed = append(t.assumed, assumption{k, l})
		t.open.raised(l, k)
		t.done, t.ownDone, t.completedEnd = later(t.done, k), later(t.ownDone, k), max(t.completedEnd, offset+1)
	}
}

func (t *Tracker) encodeWhole(limit int) (Encoded, bool) {
	t.ownLanes = t.format.lanes(limit)
	s := t.set(t.done)
	if t.format == DS1 && anyNeedsDS2(s.segments) {
		return Encoded{}, false // Its horizons would be put back.
	}
	s = t.format.restrict(s)
	metadata, fits := t.encodeListed(*s, limit)
	if !fits {
		metadata, fits = t.encodeWithNewSkips(*s, limit)
	}
	if !fits {
		metadata, fits = t.encodeUncut(s, limit)
	}
	e := Encoded{Offset: t.low, Metadata: metadata, Crowded: t.crowded}
	if s = t.besideRestored(); s != nil {
		if other, ok := t.encodeUncut(s, limit); ok && (!fits || len(other) < len(metadata)) {
			e.Metadata, fits = other, true
		}
	}
	return e, fits
}

func (t *Tracker) encodeUncut(s *Set, limit int) (metadata string, fits bool) {
	// Exceptions above the last completion only take room.
	s.segments = segmentsBelow(s.segments, t.completedEnd)
	metadata, cut := s.encode(limit)
	return metadata, metadata != "" && cut >= s.described()
}

// besideRestored describes an unfinished restore as the restored segments, whole, and one for the
// completions since. It returns nil if that cannot be done. The usual form names each lagging lane both
// below and above the reading position, which may not fit while a full index keeps that from moving.
func (t *Tracker) besideRestored() *Set {
	otherRules := func(seg segment) bool { return seg.stale || seg.lenient }
	if !t.Restoring() || slices.ContainsFunc(t.old, otherRules) || slices.ContainsFunc(t.restored, otherRules) {
		return nil
	}
	s := t.set(t.ownDone)
	s.segments = s.segments[:len(s.segments)-len(t.old)]
	for _, seg := range t.restored {
		if seg.to > t.low {
			seg.trim(t.low)
			s.segments = append(s.segments, seg)
		}
	}
	if t.format == DS1 && anyNeedsDS2(s.segments) {
		return nil
	}
	return t.format.restrict(s)
}

// Unsure reports whether a record was taken as pending only because a restored set was written
// under other rules. It may have been completed.
func (t *Tracker) Unsure() bool { return t.unsure }

// mayBeDone reports whether the segment's writer may have completed a record under another key.
func (s *segment) mayBeDone(offset int64, refused bool) bool {
	latest := s.greatest()
	return s.from <= offset && offset < s.to && !covers(s.pending, offset) &&
		latest != noKey && (refused || latest.Due != Refused)
}
