package offset

import (
	"iter"
	"math"
	"slices"
)

// Old releases refuse a record with a null header, and every horizon covers refused records. After a rollback, they would
// skip such a pending record as dead-lettered, and would send a record that such a cancel had ended. So while one lies
// above the watermark, a commit lists the pending and completed offsets around it. If the lists do not fit, it tells old
// releases to hold those records.

const (
	// maxListedRuns limits the runs of offsets in each list. More would fit no commit of the usual size.
	maxListedRuns = 2048
	// nullsLane is a dummy lane id. In a commit, it labels the list of completed offsets that only old releases use.
	nullsLane = listLane + 1
)

// listing has the pending and completed offsets up to the last record with a null header.
type listing struct {
	pending []span // nil in a decoded set, whose segments list them
	done    []span
	partial bool // the lists are incomplete, so old releases need a hold
}

// listing returns the lists for the next commit.
func (enc *encoder) listing() (l listing) {
	r := &enc.readings
	if r.nullsEnd <= enc.low {
		return l
	}
	known, from, to := enc.knownPending(), max(enc.low, r.nullsFrom), min(enc.position(), r.nullsEnd)
	var allPending, allDone bool
	l.pending, allPending = collectSpans(known.runs(from, to))
	if l.done, allDone = collectSpans(known.gaps(enc.low, to)); !allDone {
		l.done, allDone = collectSpans(known.gaps(from, to))
	}
	if !allPending || !allDone || enc.exact != nil && enc.exact.reopened || to < r.nullsEnd && r.restored.partial {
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

// completing returns the listing with the records of an open transaction as completed.
func (l listing) completing(batch []span) listing {
	if len(batch) > 0 && len(l.pending) > 0 {
		l.pending, l.done = subtract(l.pending, batch), union(l.done, batch)
	}
	return l
}

func (l listing) below(end int64) listing {
	l.pending, l.done = clip(l.pending, 0, end), clip(l.done, 0, end)
	return l
}

// encode returns the set as metadata of at most limit characters, and the offset from which completions were left out to fit.
func (s *Set) encode(limit int) (string, int64) {
	if s.readings.nullsEnd <= s.Offset {
		return s.withReadings(nil).encodePlain(limit)
	}
	room := limit
	if s.exact == nil { // The prediction needs the other half for exceptions.
		room /= 2
	}
	// The completions below the first null header are the first to go: only a few of them can be due to such a cancel.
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

// withListing returns the set with the pending offsets as exceptions to its horizons, and with a segment that lists
// the completed offsets from the given one on.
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

func (s *segment) listsForNulls() bool {
	return s.horizon == noKey && !s.whole && len(s.lanes) == 1 && s.lanes[0].id == nullsLane
}

// holdOnNulls returns a hold on the records with null headers that a horizon could cover, widened to include the set's own
// hold. It returns nil if the set has no horizon. Old releases hold a refused record by its timestamp.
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

// including widens an undecided hold to cover the records of another, which may be nil.
func (h *Hold) including(other *Hold) *Hold {
	if other != nil {
		h.From, h.Below, h.Due = min(h.From, other.From), max(h.Below, other.Below), max(h.Due, other.Due)
	}
	return h
}
