package scheduler

import (
	"delay-scheduler/delay"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// A client reschedules a record by appending a copy with another due time. copies.go decides whether the copy replaces the record.

// answerRequest reports whether rec is a client's request to learn if its reschedules succeeded. If so, it puts the answer in
// the next commit. Pass judged=false if an earlier reschedule is still undecided: rec is then answered only when it is read again.
func (c *canceller) answerRequest(store *pendingstore.Store, rec *delay.Record, judged bool) bool {
	if !delay.IsVerdictRequest(rec) {
		return false
	}
	if judged && store.Offsets().AnswerRequest(rec.Offset) {
		c.commitSoon()
	}
	return true
}
