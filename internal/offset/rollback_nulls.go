package offset

import (
	"iter"
	"math"
	"slices"
)

// Release 0.2.0 and older find a record with a null header invalid. They assume that an invalid record in a committed range was
// already dead-lettered, unless it is listed as pending. So after a rollback they would skip such a record although it is
// pending. They would also ignore a cancel with a null header, and send the cancelled record.
//
// So while a record with a null header lies above the watermark, commits list the pending and completed offsets up to it. If the
// lists do not fit, commits tell older releases to keep those records back for an operator.

const (
	// maxListedRuns limits the offset ranges in each list that a commit has for older releases. More would not fit in commit
	// metadata of the usual size.
	maxListedRuns = 2048
	// nullsLane is a dummy lane id. In a commit, it labels the completed offsets that are listed for release 0.2.0 and older.
	nullsLane = listLane + 1
)

// listing has the pending and completed offsets up to the last record with a null header. Commits include them for older
// releases, which misread such records.
type listing struct {
	pending []span // nil in a decoded commit, where these offsets are part of Set.segments
	done    []span
	partial bool // the lists are incomplete, so older releases must keep the records back for an operator
}

// listing returns the pending and completed offsets that the next commit must list for older releases,
// which misread null headers.
func (enc *encoder) listing() (l listing) {
	r := &enc.readings
	if r.nullsEnd <= enc.low {
		return l
	}
	known := enc.knownPending()
	from := max(enc.low, r.nullsFrom)
	to := min(enc.position(), r.nullsEnd)
	var allPending, allDone bool
	l.pending, allPending = collectSpans(known.runs(from, to))
	l.done, allDone = collectSpans(known.gaps(enc.low, to))
	if !allDone {
		l.done, allDone = collectSpans(known.gaps(from, to))
	}
	tooLong := !allPending || !allDone
	reopened := enc.exact != nil && enc.exact.reopened
	restUnknown := to < r.nullsEnd && r.restored.partial
	incomplete := tooLong || reopened || restUnknown
	if incomplete {
		return listing{partial: true}
	}
	l.pending = union(l.pending, clip(r.restored.pending, to, r.nullsEnd))
	l.done = union(l.done, clip(r.restored.done, to, r.nullsEnd))
	return l.completing(new(sorter).spans(r.assumed))
}

func collectSpans(spans iter.Seq[span]) (all []span, fits bool) {
	for sp := range spans {
		switch n := len(all); {
		case sp.from >= sp.to:
		case n > 0 && all[n-1].to == sp.from:
			all[n-1].to = sp.to
		case n == maxListedRuns:
			return nil, false
		default:
			all = append(all, sp)
		}
	}
	return all, true
}

// completing returns the listing with the offsets in batch moved from pending to done. batch has the records of an open
// transaction.
func (l listing) completing(batch []span) listing {
	if len(batch) > 0 && len(l.pending) > 0 {
		l.pending = subtract(l.pending, batch)
		l.done = union(l.done, batch)
	}
	return l
}

func (l listing) below(end int64) listing {
	l.pending = clip(l.pending, 0, end)
	l.done = clip(l.done, 0, end)
	return l
}

// encode returns the set as commit metadata of at most limit characters. It also returns the offset from which completed records
// had to be left out to fit.
func (s *Set) encode(limit int) (string, int64) {
	if s.readings.nullsEnd <= s.Offset {
		return s.withReadings(nil).encodePlain(limit)
	}
	room := limit
	if s.exact == nil { // Use half of the metadata for the offset lists. The rest is for records that complete out of due order.
		room /= 2
	}
	// If the completed offsets listed for older releases do not fit, try again without those below nullsFrom. The list is needed for
	// records whose cancel has a null header, which older releases ignore, and few such records lie below nullsFrom.
	for _, from := range slices.Compact([]int64{s.Offset, max(s.Offset, s.readings.nullsFrom)}) {
		if s.listing.partial {
			break
		}
		if metadata, cut := s.withListing(from).withReadings(nil).encodePlain(room); cut == math.MaxInt64 {
			return metadata, cut
		}
	}
	return s.withReadings(s.holdOnNulls()).encodePlain(limit)
}

// withListing returns a copy of the set that lists offsets (s.listing) for older releases, which misread null headers. The pending
// offsets go into the existing segments, and the completed offsets from doneFrom on go into a new segment.
func (s *Set) withListing(doneFrom int64) *Set {
	with := *s
	with.segments = slices.Clone(s.segments)
	for i := range with.segments {
		if seg := &with.segments[i]; seg.horizon != noKey {
			seg.pending = union(seg.pending, clip(s.listing.pending, seg.from, seg.to))
		}
	}
	if done := clip(s.listing.done, doneFrom, maxOffset); len(done) > 0 {
		list := doneSegment(done)
		list.lanes = []laneHorizon{{id: nullsLane, done: noKey}}
		with.segments = append(with.segments, list)
	}
	return &with
}

func (s *segment) listsForNulls() bool { return s.isList(nullsLane) }

// holdOnNulls returns a Hold that makes older releases keep pending records with null headers back, instead of skipping them. The
// result also covers s.Hold. It is nil if s counts no record as done by due time, because none could then be skipped.
//
// Older releases compare such a record's timestamp with Hold.Due, so Due is at least the latest of those timestamps.
func (s *Set) holdOnNulls() *Hold {
	horizon := noKey
	for i := range s.segments {
		horizon = later(horizon, s.segments[i].horizon)
	}
	if horizon == noKey {
		return nil
	}
	r := &s.readings
	h := &Hold{From: max(s.Offset, min(r.nullsFrom, r.nullsEnd)), Below: r.nullsEnd, Due: max(r.nullsTime, horizon.Due)}
	return h.including(s.Hold)
}

// including widens the hold h so that it also covers the records of other, which may be nil. h must have no operator's decision
// yet.
func (h *Hold) including(other *Hold) *Hold {
	if other != nil {
		h.From = min(h.From, other.From)
		h.Below = max(h.Below, other.Below)
		h.Due = max(h.Due, other.Due)
	}
	return h
}
