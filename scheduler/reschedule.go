package scheduler

import (
	"delay-scheduler/delay"
	"delay-scheduler/scheduler/internal/pending"
)

// A client reschedules a record by appending a copy with another due time, which copies.go judges like a carried one. This
// file has the two things that only rescheduling needs: answering the client, and freeing records that the forwarder has queued.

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

// freeOriginal takes a rescheduled copy's original back from the forwarder, if it only waits there. Call it before asking for
// the verdict, which it may change: it also applies the outcomes of finished sends.
func (c *copies) freeOriginal(rec *delay.Record, cp delay.Copy) {
	if c.tookBack || !cp.ChangesDue(rec) || !c.isInFlight(cp.Of) {
		return
	}
	c.takeBack()
	c.forgetInFlight()
	c.tookBack = true
}

// takeBack returns to the store the records that wait in the forwarder for a transaction or for the DLQ.
func (p *partition) takeBack() {
	if p.phase.sends() && !p.drains.resetting() { // Otherwise they are withdrawn already, and the port must stay stopped.
		p.port.Withdraw()
		p.port.Resume()
	}
	p.sender.collect(p.store)
}
