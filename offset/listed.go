package offset

import "slices"

// A horizon means nothing under other rules. So the last commit of an owner may have one more segment,
// which lists every run of offsets without a pending record. Under the same rules it is ignored, and under
// others its runs become skip ranges. Reading their records one by one would not do: those whose due time
// lies ahead, as that of a cancelled one may, would each have to be listed in later commits.

// listLane marks that segment, and has no records.
const listLane = skipLane + 1

// ListAll says whether the next whole commits should have that list, if it fits.
func (t *Tracker) ListAll(wanted bool) { t.listAll = wanted }

// encodeListed returns such a commit in half of the limit, because the next owner may have to repeat the list.
func (t *Tracker) encodeListed(s Set, limit int) (metadata string, fits bool) {
	// A list would also call done an original whose copy a truncation removes.
	if !t.listAll || !t.maySkip() || t.assuming || t.Restoring() || t.copies.judged > t.low || len(s.segments) != 1 {
		return "", false
	}
	var gaps []span
	for gap := range t.pending.gaps(t.low, t.next) {
		if gap.from >= t.completedEnd {
			break
		}
		if gaps = append(gaps, gap); len(gaps) > 2*limit {
			return "", false
		}
	}
	if len(gaps) == 0 {
		return "", false
	}
	list := doneSegment(gaps)
	list.lanes = []laneHorizon{{id: listLane, done: noKey}}
	s.segments = append(segmentsBelow(s.segments, t.completedEnd), list)
	s.skips = t.chooseSkips(s.skips, limit/charactersPerSkip)
	metadata, cut := s.encode(limit / 2)
	return metadata, metadata != "" && cut >= s.described()
}

func (s segment) listsAll() bool {
	return s.horizon == noKey && !s.whole && len(s.lanes) == 1 && s.lanes[0].id == listLane
}

// under returns what a set with such a list says to a tracker with those rules.
func (s *Set) under(rules uint64) *Set {
	i := slices.IndexFunc(s.segments, segment.listsAll)
	if i < 0 {
		return s
	}
	r := *s
	r.completedEnd = s.described()
	if s.SameDues(rules) && s.Fingerprint>>32 == rules>>32 {
		r.segments = slices.DeleteFunc(slices.Clone(s.segments), segment.listsAll)
		return &r
	}
	r.segments, r.skips = nil, union(s.skips, s.segments[i].done)
	if len(s.skips) == 0 {
		r.skipsDone = noKey
	}
	return &r
}
