package offset

// A record that is due after it expires is dead-lettered when it is read, so no horizon covers it until its due time.
// Commits list such records for releases without exact progress, which would otherwise send or dead-letter them again.

// expiredRange bounds the records that are dead-lettered before their due time. Commits store it.
type expiredRange struct {
	end   int64 // the offset after the last such record
	until int64 // their latest due time
}

// MarkExpired tells the tracker that the record just given to Read will be dead-lettered without waiting for its due
// time. It requires that Ordered is false. Later calls about the record give the due time Refused.
func (t *Tracker) MarkExpired(offset, due int64) {
	x := t.exact
	x.markOpen(offset) // The horizon may pass its due time while the DLQ is unavailable.
	if !t.prediction.isDue(Key{Due: due, Offset: offset}) {
		x.addExpired(offset, due)
	}
}

// ExpectExpired tells the tracker that the record about to be given to Read is due after it expires. If that record is
// complete, it stays so after a truncation, which makes other records that are not due yet pending again.
func (t *Tracker) ExpectExpired(offset, due int64) {
	if x := t.exact; x.rereads() && x.reopened && offset < x.end && !x.restored.has(offset) {
		x.addExpired(offset, due)
	}
}

func (x *exact) addExpired(offset, due int64) {
	x.expired.insert(offset)
	x.expiredRange = expiredRange{end: max(x.expiredRange.end, offset+1), until: max(x.expiredRange.until, due)}
}

// unmarkExpired undoes MarkExpired for a cancelled record, so that commits do not show it as dead-lettered.
func (x *exact) unmarkExpired(offset int64) {
	if x != nil {
		x.expired.remove(offset)
	}
}

func (x *exact) isExpired(k Key) bool {
	return x != nil && k.Due <= x.expiredRange.until && x.expired.has(k.Offset)
}

// trimExpired forgets the expired records that the watermark or the horizon has passed.
func (x *exact) trimExpired(low int64, lastDue Key) {
	if x.expiredRange.end <= low || x.expiredRange.until < lastDue.Due {
		x.expired, x.expiredRange = offsetSet{}, expiredRange{}
		return
	}
	x.expired.removeSpan(span{0, low})
}

// expiredSpans lists the expired records in [from, to). It fails if that takes more than most ranges.
func (x *exact) expiredSpans(from, to int64, most int) (spans []span, ok bool) {
	for run := range x.expired.runs(from, to) {
		if n := len(spans); n > 0 && spans[n-1].to == run.from {
			spans[n-1].to = run.to
		} else if spans = append(spans, run); n >= most {
			return nil, false
		}
	}
	return spans, true
}

// restoreExpired reads the expired records back from the lists of a set. If the set has a hold instead of those lists,
// they are unknown, and later commits need a hold too.
func (x *exact) restoreExpired(s *Set) {
	if x.expiredRange.end <= s.Offset {
		return
	}
	var done []span
	for i := range s.segments {
		done = union(done, s.segments[i].done)
	}
	if done = clip(done, s.Offset, x.expiredRange.end); !x.predictable || length(done) > maxPending {
		x.unpredictedEnd = max(x.unpredictedEnd, x.expiredRange.end)
		return
	}
	for _, sp := range done {
		x.expired.addSpan(sp)
	}
}
