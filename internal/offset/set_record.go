package offset

import "sort"

// IsDone reports whether a commit without exact progress counts a record as complete, as Tracker.ReadPlaced would. Unlike that, it
// keeps no state. unsure is true if the commit cannot say, because its writer may have read the record differently.
//
// fingerprint is the hash of the settings that gave k and lane. reread is true for a reread record (see Former).
func (s *Set) IsDone(k Key, lane uint64, at Placement, fingerprint uint64, fromRules, reread bool) (done, unsure bool) {
	if k.Offset < s.Offset || contains(s.skips, k.Offset) {
		return true, false
	}
	k, lane = keyAndLane(k.Offset, k.Due, lane)
	sameRefusals := s.sameRules(fingerprint) || s.sameRules(fingerprint^extendedMark)
	mayBeRefused := k.Due == Refused || lane == HeldLane
	for _, seg := range s.segments {
		seg.pending = spansFrom(seg.pending, k.Offset)
		seg.done = spansFrom(seg.done, k.Offset)
		seg.stale = seg.stale || !s.SameDues(fingerprint)
		seg.lenient = seg.lenient || !sameRefusals
		changed := fromRules && seg.rulesDiffer(mayBeRefused) || reread && !seg.marked()
		if seg.isDone(k, lane, at, changed) {
			return true, false
		}
		unsure = unsure || changed && seg.mayBeDone(k.Offset, true)
	}
	return false, unsure
}

// spansFrom is like skip, for an offset that may be far from the first span.
func spansFrom(spans []span, from int64) []span {
	return spans[sort.Search(len(spans), func(i int) bool { return spans[i].to > from }):]
}
