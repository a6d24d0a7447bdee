package offset

import "slices"

// Operators may roll back to a release without exact progress at any time, so every commit must also be valid for such a
// release. For that release, the commit includes one horizon and a list of exceptions, if those describe the same
// completions and fit. Otherwise it includes a hold on all overdue records, because any of those may have been delivered.

const (
	// maxSnapshotExceptions limits the ranges of pending offsets that Tracker.Snapshot lists as exceptions. More would fit no commit.
	maxSnapshotExceptions = 1 << 16
	// anyDelay is ten years in ms, long enough for a hold to cover records of any due time. The constant Everything
	// cannot serve here, because it also means that the held records are below the watermark.
	anyDelay = 10 * 365 * 24 * 60 * 60 * 1000
)

// horizonSegment describes the completions so far by one horizon and its exceptions, counting the offsets in batch
// as completed. It fails if the exceptions need more offset ranges than the limit, most.
func (enc *encoder) horizonSegment(batch []span, most int) (_ segment, ok bool) {
	var open []span
	for run := range enc.exact.open.runs(enc.low, enc.next) {
		if n := len(open); n > 0 && open[n-1].to == run.from {
			open[n-1].to = run.to
		} else if open = append(open, run); n-len(batch) >= most {
			return segment{}, false
		}
	}
	if refusals := enc.holds.appendRefusals(nil, &enc.pending); len(refusals) > 0 {
		open = union(open, enc.sorter.spans(refusals))
	}
	expired, ok := enc.exact.expiredSpans(enc.low, enc.next, most)
	lanes, pending := enc.markerLanes(enc.low), subtract(open, batch)
	return segment{from: enc.low, to: enc.next, horizon: enc.prediction.lastDue, lanes: lanes, pending: pending, done: subtract(expired, pending)}, ok
}

// rollbackSegments describes the completions by horizons, for older releases that cannot read exact progress. It
// fails if no horizon covers all completions.
func (enc *encoder) rollbackSegments(batch []span, most int) (segments []segment, ok bool) {
	x := enc.exact
	if x.postponed || x.unpredictedEnd > enc.low || x.restoring() && !x.predictable {
		return nil, false
	}
	current, ok := enc.horizonSegment(batch, most)
	if !ok {
		return nil, false
	}
	if current.from < current.to && (current.horizon != noKey || len(current.done) > 0) {
		segments = append(segments, current)
	}
	for _, seg := range x.segments {
		if seg.trim(enc.next); seg.from < seg.to {
			segments = append(segments, seg)
		}
	}
	return segments, true
}

// holdDueBy returns a hold on the set's records that are due by a time, widened to include the set's own hold
// and the records that were dead-lettered before their due time.
func (s *Set) holdDueBy(due int64) *Hold {
	h := &Hold{From: s.Offset, Below: s.exact.end, Due: max(due, s.exact.lastDue.Due)}
	if expired := s.exact.expiredRange; expired.end > s.Offset {
		h.Due = max(h.Due, expired.until)
	}
	return h.including(s.Hold)
}

// WithoutProgress returns the set to use if the progress records are lost: the less precise data that the commit has for older
// releases. If the rules have changed, that data cannot tell what was delivered, so the set puts all its records on hold.
func (s *Set) WithoutProgress(fingerprint uint64, now int64) *Set {
	if s.exact == nil {
		return s
	}
	r := *s
	r.exact = nil
	refusals := s.Fingerprint>>32 ^ fingerprint>>32
	switch {
	case !s.SameDues(fingerprint), refusals != 0 && refusals != extendedMark>>32, s.exact.unpredictedEnd > s.Offset:
		r.segments, r.Hold = nil, s.holdDueBy(now+anyDelay)
	case s.exact.rollbackHold != nil:
		r.Hold = s.exact.rollbackHold
	}
	// Add a range that lists nothing as done, so that Set.Reached still tells how far the log was read. Detecting a
	// truncation needs that offset.
	r.segments = append(slices.Clip(r.segments), segment{from: s.Offset, to: s.exact.end, horizon: noKey})
	return &r
}
