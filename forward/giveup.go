package forward

import (
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// answerLife is how long the brokers' answer that a target is missing or forbidden stays valid. After that, the brokers are asked
// again before any record is dead-lettered. It therefore also limits how often waiting records trigger that request.
const answerLife = time.Second

// UsePauses sets the function that reports whether an operator has paused a target. A pause resets the
// target's Options.GiveUpAfter timer, so records for a missing target are not dead-lettered while it is
// paused. The function must not block.
func (f *Forwarder) UsePauses(paused func(target string) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lanes.paused = paused
}

// noteRefusal tracks how long a target has been missing or forbidden. After Options.GiveUpAfter, its records are
// dead-lettered, unless Options.WaitsFor exempts it. A successful write resets the timer. A successful metadata probe does
// not, because a topic may be visible and still deny writes.
func (pr *prober) noteRefusal(l *sharedLane, err *kafkaio.Error, at time.Duration) {
	reason, refuses := refusalOf(err.Class)
	if !refuses || pr.lanes.paused(l.target) {
		return
	}
	r := &l.refused
	over := r.probeOKAt != notYet && at-r.probeOKAt > pr.opts.GiveUpAfter
	if !r.ongoing() || over {
		*r = noRefusals()
		r.firstAt = at
	}
	r.lastAt = at
	r.probeOKAt = notYet
	lasted := at - r.firstAt
	// An invalid topic name never becomes valid, so its records are dead-lettered without waiting for GiveUpAfter.
	waits := lasted < pr.opts.GiveUpAfter || pr.opts.WaitsFor(l.target)
	if waits && err.Class != kafkaio.Rejected {
		return
	}
	first := r.reason == nil
	r.reason = &delay.Refusal{Reason: reason, Detail: fmt.Sprintf(
		"target-topic %q: %v; refused since %s, given up after %v",
		l.target, err.Err, pr.wall(r.firstAt).UTC().Format(time.RFC3339), lasted.Round(time.Millisecond))}
	if first && !l.isDLQ {
		pr.log.write(at, "giving up on target: its records go to the dead-letter topic", l, err)
	}
	l.waiting.flush(pr.admission.wake)
}

// mayGiveUp reports whether a lane's records may be dead-lettered now, because their target has long been missing or forbidden.
// If the brokers last confirmed that more than answerLife ago, it returns false and triggers a new probe at once. The probe's
// result wakes the waiting ports.
func (pr *prober) mayGiveUp(l *sharedLane, at time.Duration) bool {
	if !l.givenUp() {
		return false
	}
	if pr.opts.WaitsFor(l.target) && l.err.Class != kafkaio.Rejected { // It became exempt after it was given up.
		l.refused.reason = nil
		l.refused.diverted = false
		return false
	}
	if at-l.refused.lastAt <= answerLife {
		return true
	}
	if !l.probing && pr.lanes.lookups.take(at) {
		l.probing = true
		l.nextProbe = at
		l.hurry.signal()
	}
	return false
}
