package offset

import (
	"encoding/binary"
	"math"
	"slices"
)

// A copy is a pending record that was appended to its partition again, to outlive the retention or to change its due time.
// The first process to read a copy gives the verdict: either the copy replaces its original, which is then
// cancelled, or the copy is rejected. A later process cannot repeat that decision, because the original may be
// below the watermark. Commits of format ds3 therefore store the verdicts.

const (
	// verdictsDivisor limits the verdicts to an eighth of the commit metadata. Verdicts above the watermark are
	// always written, even beyond that limit.
	verdictsDivisor = 8
	// maxAdopted limits the size of copies.adopted, the map that stops a deleted record from being replaced by two
	// copies. Forgetting old entries is acceptable, because duplicate copies are close together in the log.
	maxAdopted = 1 << 16
)

// Verdict tells the caller whether to accept or reject a copy.
type Verdict uint8

// The verdicts on a copy. For a copy that has not been judged before, the verdict gives the state of its original.
const (
	CopyAccepted Verdict = iota // an earlier owner accepted the copy
	CopyRejected                // an earlier owner rejected the copy
	OriginalPending
	OriginalEnded   // the original is complete, is cancelled or has another copy
	OriginalUnknown // Kafka deleted the original, or the verdicts were lost
)

// verdicts records which copies were accepted and rejected. A commit keeps them even if it must drop completions to fit.
type verdicts struct {
	judged    int64  // the offset after the last copy that has a verdict
	knownFrom int64  // below this offset, an original not listed in rejected may have been deleted while pending
	rejected  []span // Set values share this slice, so it is never changed in place
	// requestEnd is the offset after the last verdict request, or 0 if the log has none.
	requestEnd int64
}

// copies holds a tracker's verdicts on carried copies, and the facts that it needs to accept or reject new copies.
type copies struct {
	verdicts // knownFrom is not updated here; verdictsAt computes it

	deleted  deleted
	expected bool // write metadata format ds3, which stores verdicts, even before the first copy; see ExpectCopies
	// These fields matter if the restored commit has no verdicts. A previous process may then have accepted any copy
	// whose offset is below doubtUntil (the log's end at assignment) and whose original is below doubtBelow.
	doubtBelow, doubtUntil int64
	adopted                map[int64]struct{} // offsets of originals in an unknown state that got an accepted copy or a cancel
	aheadTo                int64              // every copy from the reading position to this offset has a verdict

	unsure  offsetSet // pending records that may have been completed under other rules
	guessed bool      // a copy was accepted although its original is in the field unsure
}

// ExpectCopies makes commits use format ds3, which stores verdicts on copies. One such commit must succeed
// before any copy is written, or the partition's next owner could not recognise a duplicate copy.
func (t *Tracker) ExpectCopies() { t.copies.expected = true }

// ObserveLog gives the tracker the log's start and end offsets. Call it before reading each fetch's records.
func (t *Tracker) ObserveLog(start, end int64) {
	if start > t.next {
		t.copies.deleted.addUnread(&t.state, start)
	}
	t.copies.observeLog(start, end)
}

// Verdict tells whether to accept the copy at an offset. Call AcceptCopy or RejectCopy next. A caller that is scanning
// ahead of the reading position may leave a copy undecided, but must then leave all later copies undecided too.
func (t *Tracker) Verdict(offset, original int64) Verdict {
	return t.copies.judge(offset, original, &t.pending)
}

// AcceptCopy records that a copy replaces its original, which the caller then cancels. A rebuild
// must read the copy before it sends anything.
func (t *Tracker) AcceptCopy(offset, original int64) {
	t.copies.accept(offset, original)
	t.cancels.raiseFloor(offset)
}

// RejectCopy records that a copy is not pending and has no effect, and moves the reading position past it.
func (t *Tracker) RejectCopy(offset int64) {
	t.RejectCopyAhead(offset)
	t.Advance(offset + 1)
}

// RejectCopyAhead rejects a copy above the reading position, without moving that position.
func (t *Tracker) RejectCopyAhead(offset int64) { t.copies.reject(offset) }

// IsRejected reports whether an offset holds a rejected copy.
func (t *Tracker) IsRejected(offset int64) bool { return contains(t.copies.rejected, offset) }

// JudgedAhead records that every copy between the reading position and an offset has a verdict.
func (t *Tracker) JudgedAhead(to int64) { t.copies.aheadTo = max(t.copies.aheadTo, to) }

// JudgedTo returns an offset below which every copy has a verdict.
func (t *Tracker) JudgedTo() int64 { return t.copies.judgedTo(t.next) }

// Judged returns the offset after the last copy that has a verdict, or 0.
func (t *Tracker) Judged() int64 { return t.copies.judged }

// IsUnsure reports whether a record that counts as pending may in fact be complete, because the rules have changed since
// the restored commit. Such a record must not be copied. IsUnsure returns false unless copies are expected.
func (t *Tracker) IsUnsure(offset int64) bool { return t.copies.isUnsure(offset) }

// SureOfVerdicts reports whether EncodeVerdicts is safe to use. It is false once the tracker has accepted a copy
// of a record that may have been delivered before the rules changed (see IsUnsure).
func (t *Tracker) SureOfVerdicts() bool { return !t.copies.guessed }

// Rejections counts the runs of rejected copies that a commit must list.
func (t *Tracker) Rejections() int { return len(skip(t.copies.rejected, t.low)) }

// HasCopies reports whether commits must include verdicts on copies: they are expected, or one is above the watermark.
func (t *Tracker) HasCopies() bool { return t.copies.needed(t.low) }

// EncodeVerdicts updates only the verdicts on copies and the floor in an earlier commit, and reports whether the
// result fits. The earlier commit must have metadata format ds3. Use it instead of Encode after a change of rules,
// while Unsure is true: the rest of the commit then stays valid under the old rules.
func (t *Tracker) EncodeVerdicts(earlier Encoded, limit int) (Encoded, bool) {
	s, err := Decode(earlier.Metadata, t.encoder.id, earlier.Offset)
	if err != nil || !s.judgedAll || !t.SureOfVerdicts() {
		return Encoded{}, false
	}
	if s.copies.judged == t.copies.judged {
		return earlier, true
	}
	answered := s.copies.requestEnd
	s.copies, s.Floor, s.Nonce = t.copies.verdictsAt(s.Offset), t.cancels.floor, t.encoder.nonce
	s.copies.requestEnd = min(s.copies.requestEnd, answered) // Answer no new request: a client might copy a delivered record.
	metadata, cut := s.encode(limit)
	return Encoded{Offset: s.Offset, Metadata: metadata}, metadata != "" && cut >= s.described()
}

func (c *copies) observeLog(start, end int64) {
	if c.doubtUntil == math.MaxInt64 {
		c.doubtUntil = end
	}
	if c.requestEnd <= start {
		c.requestEnd = 0
	}
	if len(c.rejected) > 0 && c.rejected[0].from < start {
		c.rejected = clip(c.rejected, start, maxOffset)
	}
}

func (c *copies) judge(offset, original int64, pending *offsetSet) Verdict {
	_, adopted := c.adopted[original]
	switch {
	case offset < c.judged && contains(c.rejected, offset):
		return CopyRejected
	case offset < c.judged:
		return CopyAccepted
	case pending.has(original):
		return OriginalPending
	case c.unknown(offset, original) && !adopted:
		return OriginalUnknown
	}
	return OriginalEnded
}

func (c *copies) accept(offset, original int64) {
	c.guessed = c.guessed || offset >= c.judged && c.isUnsure(original)
	c.judged = max(c.judged, offset+1)
	if c.unknown(offset, original) {
		c.adopt(original)
		c.deleted.adoptedEnd = max(c.deleted.adoptedEnd, original+1)
	}
}

func (c *copies) adopt(original int64) {
	if c.adopted == nil || len(c.adopted) == maxAdopted {
		c.adopted = map[int64]struct{}{}
	}
	c.adopted[original] = struct{}{}
}

func (c *copies) reject(offset int64) {
	if offset >= c.judged {
		c.judged, c.rejected = offset+1, appendOffset(c.rejected, offset)
	}
}

func (c *copies) unknown(offset, original int64) bool {
	return contains(c.deleted.pending, original) || c.doubts(offset, original)
}

// doubts reports whether an earlier owner may have accepted a copy, and that verdict was lost.
func (c *copies) doubts(offset, original int64) bool {
	return offset < c.doubtUntil && original < c.doubtBelow
}

func (c *copies) markUnsure(offset int64) {
	if c.expects() {
		c.unsure.add(offset)
	}
}

func (c *copies) isUnsure(offset int64) bool { return c.unsure.len() > 0 && c.unsure.has(offset) }

// expects reports whether a carrier or a client may append copies.
func (c *copies) expects() bool { return c.expected || c.requestEnd > 0 }

func (c *copies) needed(low int64) bool { return c.expects() || c.judged > low }

func (c *copies) judgedTo(next int64) int64 { return max(next, c.aheadTo) }

// judgedAll reports whether the next commit stores verdicts on copies. It does if they are needed, and every copy
// that an earlier owner may have accepted has a verdict.
func (c *copies) judgedAll(w *window) bool {
	return c.needed(w.low) && c.judgedTo(w.next) >= c.doubtUntil
}

// restore takes over the verdicts on copies from the committed set, primary. start is the offset at which reading begins.
func (c *copies) restore(primary *Set, start int64) {
	if primary == nil || !primary.judgedAll {
		return
	}
	c.verdicts, c.doubtUntil = primary.copies, 0
	c.rejected = slices.Clip(primary.copies.rejected)
	c.restoreDeleted(primary.copies)
	if start < primary.Offset {
		c.deleted.add(span{0, start})
	}
}

// agreesWith reports whether every copy that s accepts is also accepted by the committed set, primary. Otherwise s
// is unsafe to restore: it counts an original as done whose copy may be rejected, so the record could be lost.
func (s *Set) agreesWith(primary *Set) bool {
	if s == primary || s.copies.judged == 0 {
		return true
	}
	return primary != nil && primary.judgedAll && s.copies.judged <= primary.copies.judged &&
		len(clip(primary.copies.rejected, primary.Offset, s.copies.judged)) == 0
}

// dropVerdicts removes the verdicts on copies, which format ds1 cannot store. Rejected copies are listed as done instead.
func (s *Set) dropVerdicts() {
	if rejected := clip(s.copies.rejected, s.Offset, maxOffset); len(rejected) > 0 {
		s.segments = append(slices.Clip(s.segments), doneSegment(rejected))
	}
	s.copies, s.judgedAll = verdicts{}, false
}

func (v verdicts) below(end int64) verdicts {
	return verdicts{
		judged: min(v.judged, end), knownFrom: min(v.knownFrom, end), rejected: clip(v.rejected, 0, end), requestEnd: min(v.requestEnd, end),
	}
}

// Judged returns the offset after the last copy that has a verdict, or 0.
func (s *Set) Judged() int64 { return s.copies.judged }

// NeedsReopening reports whether truncating the log at end removes a cancel or an accepted copy. The cancelled
// or replaced record is then pending again, but a rebuild from the watermark would miss it. See Reopened.
func (s *Set) NeedsReopening(end int64) bool {
	return s.copies.judged > end || s.exact != nil && s.exact.effectsEnd > end
}

// Reopened returns the completed set for reading the whole log again, after a truncation has removed copies and so
// made their originals pending again. Below the watermark, only records that are due by now count as done. Set
// exact if the offset of the truncation is known rather than estimated. Without it the verdicts on copies are
// dropped, because copies above the estimate may still exist.
func (s *Set) Reopened(now int64, exact bool) *Set {
	all := union([]span{{0, s.Offset}}, s.skips)
	byTime := segment{to: all[len(all)-1].to, horizon: Key{Due: now, Offset: maxOffset}, lanes: []laneHorizon{rereadMark}}
	for i := 1; i < len(all); i++ {
		byTime.pending = append(byTime.pending, span{all[i-1].to, all[i].from})
	}
	r := *s
	r.segments = append(slices.DeleteFunc(slices.Clone(s.segments), func(seg segment) bool { return seg.whole }), byTime)
	r.skips, r.completedEnd = nil, 0
	if s.exact != nil {
		r.segments, r.exact = nil, s.exact.reopen(now)
	}
	if !exact {
		r.dropVerdicts()
	}
	return &r
}

// ReopenFrom returns the offset at which to begin reading the log again after a truncation; see Reopened. That is logStart,
// unless logStart lies in a range that the commit lists as rejected copies. Reading then begins after that range, because the
// range may also include other records: a commit merges old ranges to save space.
func (s *Set) ReopenFrom(logStart int64) int64 {
	if rejected := skip(s.copies.rejected, logStart); len(rejected) > 0 && rejected[0].from <= logStart {
		return rejected[0].to
	}
	return logStart
}

// appendVerdicts encodes the verdicts on copies, aiming for no more than most bytes. To save space it merges the oldest
// rejected copies below the watermark, and the offsets between them, into one range. ReopenFrom allows for that imprecision.
func (s *Set) appendVerdicts(dst []byte, most int) []byte {
	dst = binary.AppendUvarint(dst, uint64(s.copies.judged))
	dst = binary.AppendUvarint(dst, uint64(s.copies.knownFrom))
	list := newListPlan(s.copies.rejected, 0)
	for old := clip(s.copies.rejected, s.copies.knownFrom, s.Offset); len(old) > 0 && list.size(maxOffset) > int64(most); {
		half := (len(old) + 1) / 2
		list = newListPlan(union([]span{{s.copies.knownFrom, old[half-1].to}}, s.copies.rejected), 0)
		old = old[half:]
	}
	if len(list.spans) == 0 {
		return append(dst, 0)
	}
	return list.append(append(dst, 1), maxOffset)
}

func (r *reader) verdicts(s *Set) {
	s.copies, s.judgedAll = verdicts{judged: r.offset(), knownFrom: r.offset()}, true
	if s.takeAnswer(); r.count(1) == 1 {
		s.copies.rejected = r.list(0, s.copies.judged, new([blockKinds]int))
	}
}
