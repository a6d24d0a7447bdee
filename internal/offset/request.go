package offset

import "slices"

// A client reschedules a record by appending a copy with another due time. To learn whether its copies were accepted, it appends
// a request record (delay.VerdictRequest) before and after them. The partition's owner answers in its commit.
//
// From the first request until Kafka deletes the last one, commits have format ds3, which stores the decisions about
// copies. So the next owner knows that no decision was lost, and the client can read the decisions even after the
// watermark has passed the copies.

// MaxCopiesPerRequest is the most copies of pending records that a client may append before it waits to learn which were
// accepted. The limit ensures that a commit has room to list them all as rejected.
const MaxCopiesPerRequest = 256

// answerOutcomes marks a dummy Receipt. A real Receipt holds the results of a cancel request. The dummy only stores, in a commit,
// the offset at which a client last asked which copies were accepted. No Outcome has this value.
const answerOutcomes = "\x03"

// AnswerRequest handles the record at offset, in which a client asks which copies were accepted. The next commits contain the
// answer. It reports whether the request is new. Every copy below offset must already be accepted or rejected.
func (t *Tracker) AnswerRequest(offset int64) bool {
	if offset < t.copies.requestEnd {
		return false
	}
	t.copies.requestEnd = offset + 1
	return true
}

// VerdictLost reports whether an earlier owner may have accepted the copy at an offset, although no commit says so.
func (t *Tracker) VerdictLost(offset, original int64) bool { return t.copies.doubts(offset, original) }

// AdoptUnread reports whether the copy at an offset is to replace its original, which is not read yet. That is so for the
// first copy of a record if the verdicts are lost, because an earlier owner has probably accepted it.
func (t *Tracker) AdoptUnread(offset, original int64) bool {
	c := &t.copies
	if _, adopted := c.adopted[original]; adopted || offset >= c.doubtUntil || c.trustsCommit() {
		return false
	}
	if c.doubtFrom > 0 && t.ListedAsDone(original) { // It had ended before any owner read the copy.
		return false
	}
	c.adopt(original)
	return true
}

// Answers reports whether the commit answers a client's question about which copies were accepted. request is the offset of the
// record that asked. If true, every copy below that offset has been accepted or rejected. s may be nil.
func (s *Set) Answers(request int64) bool {
	return s != nil && s.judgedAll && request < s.copies.requestEnd
}

// VerdictOn returns CopyAccepted or CopyRejected for the copy of a pending record at an offset. known is false if the partition's
// owner has not decided yet, or if the commit has dropped the decision to save space. s may be nil.
func (s *Set) VerdictOn(offset int64) (_ CopyVerdict, known bool) {
	judged := s != nil && s.judgedAll && offset < s.copies.judged
	if !judged {
		return CopyRejected, false
	}
	rejected := skip(s.copies.rejected, offset)
	if !covers(rejected, offset) {
		return CopyAccepted, true
	}
	// Commits merge the oldest ranges of rejected copies to save space, so such a range may include accepted copies too. For an
	// offset below the watermark in a range that may have been merged, the answer is therefore unknown. See appendVerdicts.
	return CopyRejected, offset >= s.Offset || rejected[0].from > s.copies.knownFrom
}

// EarlierVerdictOn is like VerdictOn, for an owner that reads the log from below this commit's watermark. The first range of
// rejected copies there is not trusted without WithLogStart: it may have been merged before Kafka deleted its beginning. s may be nil.
func (s *Set) EarlierVerdictOn(offset int64) (_ CopyVerdict, known bool) {
	verdict, known := s.VerdictOn(offset)
	rejected := known && verdict != CopyAccepted
	if !rejected || offset >= s.Offset {
		return verdict, known
	}
	first := skip(s.copies.rejected, s.copies.knownFrom)[0] // A lower range only marks deleted offsets; see verdictsAt.
	unmerged := s.logStart != nil && first.from > *s.logStart
	return verdict, unmerged || offset >= first.to
}

// WithLogStart returns the set with the log's current start. A merged range of rejected copies begins at or below that offset, so
// EarlierVerdictOn can trust all that begin above it.
func (s *Set) WithLogStart(start int64) *Set {
	r := *s
	r.logStart = &start
	return &r
}

// SkipVerdicts notes that reading starts at an offset without a commit that has the verdicts below it. Commits then list the lower
// offsets as one merged range, so that they do not count as accepted copies. Call it before the first Read.
func (t *Tracker) SkipVerdicts(below int64) {
	if below > 0 && t.copies.judged == 0 {
		t.copies.judged = below
		t.copies.rejected = []span{{0, below}}
	}
}

// HasRoomForCopies reports whether a client may append more copies of pending records. A commit must list every rejected
// copy above the watermark, so the client must wait while that list takes over a third of the metadata. limit is the
// metadata's size limit in characters.
func (s *Set) HasRoomForCopies(limit int) bool {
	list := appendList(nil, clip(s.copies.rejected, s.Offset, maxOffset), 0)
	return 3*len(list) <= encoding.DecodedLen(limit)
}

// takeAnswer finishes decoding a commit. The offset of a client's last request about copies is encoded as a special Receipt.
// takeAnswer removes that Receipt and stores the offset in s.copies.requestEnd.
func (s *Set) takeAnswer() {
	s.receipts = slices.DeleteFunc(s.receipts, func(r Receipt) bool {
		if r.outcomes == answerOutcomes {
			s.copies.requestEnd = max(s.copies.requestEnd, r.Control+1)
		}
		return r.outcomes == answerOutcomes
	})
	if len(s.receipts) == 0 {
		s.receipts = nil
	}
}
