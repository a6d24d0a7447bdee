package offset

import "slices"

// A client reschedules a record by appending a copy with another due time. Before and after its copies it appends a verdict
// request (delay.VerdictRequest), which the owner answers in its commit. From then on commits have format ds3, until Kafka
// deletes the request. So the next owner does not take the copies for ones whose verdicts were lost, and the client can read
// the verdicts even after the watermark has passed the copies.

// MaxCopiesPerRequest is the most copies that a client may append before it waits for their verdicts. A commit must have
// room to list them as rejected.
const MaxCopiesPerRequest = 256

// answerOutcomes marks the receipt that stores the last verdict request. No Outcome has this value.
const answerOutcomes = "\x03"

// AnswerRequest makes the next commits answer the verdict request at an offset, and reports whether the request is new.
// Every copy below the offset must have a verdict.
func (t *Tracker) AnswerRequest(offset int64) bool {
	if offset < t.copies.requestEnd {
		return false
	}
	t.copies.requestEnd = offset + 1
	return true
}

// VerdictLost reports whether an earlier owner may have accepted the copy at an offset, although no commit says so.
func (t *Tracker) VerdictLost(offset, original int64) bool { return t.copies.doubts(offset, original) }

// Answers reports whether the commit answers the verdict request at an offset. If so, it has a verdict on every copy below
// that offset. s may be nil.
func (s *Set) Answers(request int64) bool {
	return s != nil && s.judgedAll && request < s.copies.requestEnd
}

// VerdictOn returns CopyAccepted or CopyRejected for the copy at an offset. known is false if the copy has no verdict yet,
// or if the commit has dropped the verdict to save space. s may be nil.
func (s *Set) VerdictOn(offset int64) (_ Verdict, known bool) {
	if s == nil || !s.judgedAll || offset >= s.copies.judged {
		return CopyRejected, false
	}
	rejected := skip(s.copies.rejected, offset)
	if !covers(rejected, offset) {
		return CopyAccepted, true
	}
	// A range that begins at or below knownFrom also includes accepted copies; see appendVerdicts and verdictsAt.
	return CopyRejected, offset >= s.Offset || rejected[0].from > s.copies.knownFrom
}

// HasRoomForCopies reports whether a client may append more copies. It may not while the rejected copies above the watermark,
// which a commit can never drop, take a third of the metadata. limit is the metadata's size limit in characters.
func (s *Set) HasRoomForCopies(limit int) bool {
	list := newListPlan(clip(s.copies.rejected, s.Offset, maxOffset), 0)
	return 3*list.size(maxOffset) <= int64(encoding.DecodedLen(limit))
}

// takeAnswer moves the last verdict request from a decoded commit's receipts to its verdicts.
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
