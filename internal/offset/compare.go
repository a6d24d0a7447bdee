package offset

import (
	"cmp"
	"iter"
	"reflect"
	"slices"
)

// Order says how one set of a partition's completed records relates to another.
type Order uint8

// The results of Set.Compare.
const (
	Same     Order = 0
	Ahead    Order = 1              // the set has all the other's progress, and more
	Behind   Order = 2              // the other has all the set's progress, and more
	Diverged       = Ahead | Behind // each has progress that the other lacks, or that cannot be ruled out
)

// orderOf converts the result of a comparison such as cmp.Compare.
func orderOf(c int) Order {
	switch {
	case c > 0:
		return Ahead
	case c < 0:
		return Behind
	}
	return Same
}

// Compare compares two decoded commits of one partition, such as those of two groups. Load both first.
//
// If both list their completed offsets, the lists decide, and how far each has read only breaks a tie. Otherwise the watermarks,
// the reading positions and the due-time cutoffs must agree on the order.
func (s *Set) Compare(other *Set) Order {
	s = s.Completions()
	other = other.Completions()
	ours, oursListed := s.listedPending()
	theirs, theirsListed := other.listedPending()
	switch {
	case oursListed && theirsListed:
		return cmp.Or(compareSpans(s.completedSpans(ours), other.completedSpans(theirs)), s.comparePositions(other))
	case s.listedAtStop() != nil && other.listedAtStop() != nil:
		return cmp.Or(compareSpans(s.listedAtStop(), other.listedAtStop()), s.comparePositions(other))
	case s.completedBelow() >= other.Reached() && s.completedBelow() > other.completedBelow():
		return Ahead
	case other.completedBelow() >= s.Reached() && other.completedBelow() > s.completedBelow():
		return Behind
	}
	return cmp.Or(s.comparePositions(other), s.compareSummaries(other))
}

// ConflictsWith reports whether both sets list their completed offsets, and each lists one that the other lacks. That is proof,
// whereas Compare also returns Diverged if it finds no order. It is false if a set needs Load.
func (s *Set) ConflictsWith(other *Set) bool {
	ours, oursListed := s.listedPending()
	theirs, theirsListed := other.listedPending()
	return oursListed && theirsListed && compareSpans(s.completedSpans(ours), other.completedSpans(theirs)) == Diverged
}

// compareSpans orders two ascending lists of completed offsets.
func compareSpans(ours, theirs iter.Seq[span]) (order Order) {
	if hasMore(ours, theirs) {
		order |= Ahead
	}
	if hasMore(theirs, ours) {
		order |= Behind
	}
	return order
}

// listedAtStop yields the completed offsets of a predicted commit that lists them all (see listLane). It is nil for any other.
func (s *Set) listedAtStop() iter.Seq[span] {
	i := slices.IndexFunc(s.segments, segment.listsAll)
	if i < 0 || s.exact != nil {
		return nil
	}
	return slices.Values(append([]span{{0, s.completedBelow()}}, s.segments[i].done...))
}

// completedBelow returns the watermark, or the start of a hold on records below it.
func (s *Set) completedBelow() int64 {
	if s.holdsBelowWatermark() {
		return min(s.Hold.From, s.Offset)
	}
	return s.Offset
}

// holdsBelowWatermark reports whether records below the watermark wait for an operator's decision.
func (s *Set) holdsBelowWatermark() bool {
	return s.Hold != nil && s.Hold.Due == Everything && !s.Hold.Decided
}

func (s *Set) comparePositions(other *Set) Order {
	watermarks := orderOf(cmp.Compare(s.completedBelow(), other.completedBelow()))
	positions := orderOf(cmp.Compare(s.Reached(), other.Reached()))
	ours := s.latestCutoff(other.completedBelow())
	theirs := other.latestCutoff(s.completedBelow())
	cutoffs := orderOf(ours.Compare(theirs))
	// The next owner does not read a record below the watermark, so its cutoff can be earlier although it has sent more.
	predicted := s.exact == nil && other.exact == nil
	mayHaveFallenBack := predicted && ours != noKey && theirs != noKey && later(ours, theirs).Offset < s.Offset
	onlyCutoffsDiffer := watermarks|positions == Same && cutoffs != Same
	if onlyCutoffsDiffer && mayHaveFallenBack {
		return Diverged
	}
	return watermarks | positions | cutoffs
}

// latestCutoff returns the latest record that the set's writer has seen fall due, or noKey. It ignores the segments that end below
// the offset from.
func (s *Set) latestCutoff(from int64) Key {
	if s.exact != nil {
		return s.exact.lastDue
	}
	latest := noKey
	for i := range s.segments {
		if s.segments[i].to > from {
			latest = later(latest, s.segments[i].greatest())
		}
	}
	return latest
}

// compareSummaries orders two sets with equal positions by their lagging lanes and their exceptions.
func (s *Set) compareSummaries(other *Set) Order {
	if reflect.DeepEqual(s.segments, other.segments) {
		return Same
	}
	if len(s.segments) == 1 && len(other.segments) == 1 {
		return compareProgress(&s.segments[0], &other.segments[0])
	}
	if s.exact != nil || other.exact != nil || !slices.EqualFunc(s.segments, other.segments, sameKind) {
		return Diverged
	}
	var order Order
	for i := range s.segments {
		order |= compareProgress(&s.segments[i], &other.segments[i])
	}
	return order
}

// sameKind reports whether two segments begin at one offset, and their cutoffs mean the same.
func sameKind(a, b segment) bool {
	sameRules := a.stale == b.stale && a.lenient == b.lenient
	return a.from == b.from && a.whole == b.whole && sameRules
}

// compareProgress orders two segments that begin at one offset.
func compareProgress(ours, theirs *segment) Order {
	if !slices.Equal(ours.parts, theirs.parts) {
		return Diverged
	}
	order := orderOf(ours.horizon.Compare(theirs.horizon))
	for _, l := range slices.Concat(ours.horizons(), theirs.horizons()) {
		order |= orderOf(ours.bound(l.id).Compare(theirs.bound(l.id)))
	}
	if ours.listsMoreDone(theirs) {
		order |= Ahead
	}
	if theirs.listsMoreDone(ours) {
		order |= Behind
	}
	// The ends can differ in spite of equal positions, because a position includes the copies that were judged ahead of the reader.
	return order | orderOf(cmp.Compare(ours.to, theirs.to))
}

// listsMoreDone reports whether the exceptions show a record that may be done in s and not in other. It ignores those beyond s.to.
func (s *segment) listsMoreDone(other *segment) bool {
	noLongerPending := subtract(clip(other.pending, 0, s.to), s.pending)
	return len(noLongerPending) > 0 || len(subtract(s.done, other.done)) > 0
}

// listedPending returns the pending offsets between the watermark and the reading position. ok is false if the set describes
// records by due time, or its progress records are not loaded.
func (s *Set) listedPending() (_ *offsetSet, ok bool) {
	switch x := s.exact; {
	case x == nil:
		return &offsetSet{}, len(s.segments)+len(s.skips) == 0
	case s.NeedsLoad(), s.converting():
		return nil, false
	case x.pending == nil:
		return pendingOf(nil, x.tail, s.Offset, x.end)
	default:
		return x.pending, true
	}
}

// completedSpans yields all the offsets that the set calls completed, in ascending order. pending is from listedPending.
func (s *Set) completedSpans(pending *offsetSet) iter.Seq[span] {
	return func(yield func(span) bool) {
		if below := s.completedBelow(); below > 0 && !yield(span{0, below}) {
			return
		}
		if s.exact != nil {
			pending.gaps(s.Offset, s.exact.end)(yield)
		}
	}
}

// hasMore reports whether a has an offset that b lacks. Both must ascend.
func hasMore(a, b iter.Seq[span]) bool {
	next, stop := iter.Pull(b)
	defer stop()
	var cover span
	for sp := range a {
		for sp.from < sp.to {
			switch {
			case cover.to <= sp.from:
				var more bool
				cover, more = next()
				if !more {
					return true
				}
			case cover.from > sp.from:
				return true
			default:
				sp.from = cover.to
			}
		}
	}
	return false
}
