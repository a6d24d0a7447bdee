package offset

// ListAll says whether the next whole commits should name every offset as pending or done, if that
// fits. Such a commit keeps its meaning when the rules change.
func (t *Tracker) ListAll(wanted bool) { t.listAll = wanted }

// encodeListed returns such a commit, in at most three quarters of the limit.
func (t *Tracker) encodeListed(s Set, limit int) (metadata string, fits bool) {
	// Like a skip range, a list needs truncations to be detected. It would also call done an
	// original whose copy a truncation removes.
	if !t.listAll || !t.skips.allowed || len(t.assumed) > 0 || t.Restoring() || t.copies.judged > t.low || len(s.segments) != 1 {
		return "", false
	}
	seg := s.segments[0]
	seg.pending, seg.done = nil, nil
	from := seg.from
	for gap := range t.pending.gaps(seg.from, t.next) {
		if gap.from >= t.completedEnd {
			break
		}
		if len(seg.done) > limit {
			return "", false
		}
		if from < gap.from {
			seg.pending = append(seg.pending, span{from, gap.from})
		}
		seg.done, from = append(seg.done, gap), gap.to
	}
	if len(seg.done) == 0 {
		return "", false
	}
	seg.to = from
	s.segments = []segment{seg}
	s.skips = t.chooseSkips(s.skips, limit/charactersPerSkip)
	metadata, cut := s.encode(limit * 3 / 4)
	return metadata, metadata != "" && cut >= s.described()
}
