package scheduler

import (
	"delay-scheduler/delay"
	"delay-scheduler/scheduler/internal/pending"
)

// A client reschedules a record by appending a copy with another due time, which copies.go judges like a carried one.

// answerRequest reports whether rec is a verdict request, and if so commits the answer soon. Pass false for judged if an earlier
// copy still has no verdict. The request is then answered when it is read again.
func (c *canceller) answerRequest(store *pending.Store, rec *delay.Record, judged bool) bool {
	if !delay.IsVerdictRequest(rec) {
		return false
	}
	if judged && store.Offsets().AnswerRequest(rec.Offset) {
		c.commitSoon()
	}
	return true
}
