package offset

import "slices"

// The last commit before a partition is given up may list all completed offsets explicitly. The list is for a next owner with
// other settings for due times, which cannot use the commit's due-time cutoffs and would otherwise send duplicates. An owner
// with the same settings ignores the list.
//
// An owner that uses the list must skip the listed offsets when it reads the log. Otherwise its own commits would have to list
// each completed record that is not due yet, such as a cancelled one.

// listLane is a dummy lane id. In a commit, it labels the list of all completed offsets; see ListAll.
const listLane = skipLane + 1

// ListAll sets whether EncodeWhole also lists every range of completed offsets, if they fit. The list prevents duplicates if the
// partition's next owner has other settings for due times.
func (t *Tracker) ListAll(wanted bool) { t.predictionEncoder.listAll = wanted }

// encodeListed returns a commit that lists every range of completed offsets. The commit must fit in half of limit, because the
// next owner may have to repeat the list in its own commits and needs room for more.
func (enc *predictionEncoder) encodeListed(s Set, limit int) (metadata string, fits bool) {
	if !enc.listAll || !enc.mayList(&s) {
		return "", false
	}
	var gaps []span
	for gap := range enc.pending.gaps(enc.low, enc.next) {
		if gap.from >= enc.prediction.completedEnd {
			break
		}
		gaps = append(gaps, gap)
		if len(gaps) > 2*limit {
			return "", false
		}
	}
	if len(gaps) == 0 {
		return "", false
	}
	list := doneSegment(gaps)
	list.lanes = []laneHorizon{{id: listLane, done: noKey}}
	s.segments = append(segmentsBelow(s.segments, enc.prediction.completedEnd), list)
	s.skips = enc.chooseSkips(s.skips, limit)
	metadata, cut := s.encode(limit / 2)
	return metadata, metadata != "" && cut >= s.described()
}

func (enc *predictionEncoder) mayList(s *Set) bool {
	switch {
	case !enc.maySkip(), enc.prediction.assuming, enc.restoring():
		return false
	// The list would have the original of a copy above the watermark as completed, so the record would be lost if a truncation
	// removed the copy.
	case enc.copies.judged > enc.low:
		return false
	}
	return len(s.segments) == 1
}

func (s segment) listsAll() bool {
	return s.horizon == noKey && !s.whole && len(s.lanes) == 1 && s.lanes[0].id == listLane
}

// under returns the form of s that suits an owner whose settings have the hash fingerprint. A set may describe its completed
// records twice, by due time and by offset (see ListAll). The result then keeps the due times if the settings are unchanged, and
// otherwise the offsets. Any other set is returned as it is.
func (s *Set) under(fingerprint uint64) *Set {
	i := slices.IndexFunc(s.segments, segment.listsAll)
	if i < 0 {
		return s
	}
	r := *s
	r.completedEnd = s.described()
	if s.sameRules(fingerprint) {
		r.segments = slices.DeleteFunc(slices.Clone(s.segments), segment.listsAll)
		return &r
	}
	r.segments = nil
	r.skips = union(s.skips, s.segments[i].done)
	if len(s.skips) == 0 {
		r.skipsDone = noKey
	}
	return &r
}
