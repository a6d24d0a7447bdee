package retry

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// crashClass is the error class of a record that is dead-lettered under MaxCrashes.
const crashClass = "crash"

// crashGuard starts a partition's handlers under MaxCrashes. No handler starts before a commit has counted its possible crash.
//
// An isolated call takes these steps: lock out all other handlers of the process, commit a mark that names the record, call
// the handler, commit a mark that does not count that call, and unlock. So a record is never blamed for another's crash.
type crashGuard struct {
	p     *partition
	count crashCount

	locked    bool // the partition has begun work under the callLock
	exclusive bool // that work is an isolated call
	call      *isolatedCall
	culprit   *task // the record whose dead letter is not yet committed
}

type isolatedCall struct {
	queue   *keyQueue
	task    *task
	counts  bool      // false if a hung handler is still running, which could be the one that crashes
	started time.Time // zero until the mark is committed
}

func newCrashGuard(p *partition, commit *offset.Set) *crashGuard {
	return &crashGuard{p: p, count: crashCount{opts: &p.c.opts, crashMark: markOf(commit), place: p.claim.Committed}}
}

// dispatch does what partition.dispatch does without MaxCrashes. It runs in every turn; active says whether handlers may start.
func (g *crashGuard) dispatch(active bool) {
	p := g.p
	g.endCall(active)
	g.count.review(p.now, &p.progress)
	g.updateMark()
	g.endSearch()
	switch {
	case g.call != nil:
		g.startCall()
	case g.exclusive && !p.commits.markStored():
		// The stored commit may still blame the last record, so the lock stays.
	default:
		g.startNext(active)
	}
}

func (g *crashGuard) updateMark() {
	var alone *task
	if g.call != nil && g.call.counts {
		alone = g.call.task
	}
	// A slow rebalance ends without a last commit, which could take the count back.
	working := g.p.phase == running && !g.p.lingers
	g.p.commits.setMark(g.count.mark(working, alone))
}

func (g *crashGuard) startNext(active bool) {
	p := g.p
	lock := p.c.calls
	committed := p.commits.markStored() && p.commits.uncommitted() < maxUncommitted
	mayStart := committed && g.culprit == nil // A mark names one record, so another call would erase the culprit's count.
	ready := active && mayStart && p.queues.hasNext(p.full())
	if !p.workers.busy() && (g.locked || !ready) {
		g.unlock()
	}
	if g.locked && lock.contended() {
		p.workers.halt()
		return
	}
	if !ready || !lock.acquire(&p.box, g.count.isolating()) {
		return
	}
	g.locked = true
	if g.count.isolating() {
		g.prepareCall()
	} else {
		p.dispatch(p.now)
	}
	if g.count.firstCall.IsZero() {
		g.count.firstCall = p.now
	}
}

func (g *crashGuard) unlock() {
	g.p.c.calls.release(&g.p.box)
	g.locked = false
	g.exclusive = false
}

// prepareCall chooses the record for an isolated call, and asks for a commit that names it.
func (g *crashGuard) prepareCall() {
	p := g.p
	q := p.queues.next(false) // startNext has checked the limit on waiting records.
	g.exclusive = true
	g.call = &isolatedCall{queue: q, task: q.tasks[0], counts: p.c.calls.abandoned.Load() == 0}
	if g.count.firstCall.IsZero() {
		p.log.Warn("the consumer has crashed here repeatedly: handling one record at a time", zap.Int64("offset", g.call.task.offset))
	}
	g.updateMark()
	g.startCall()
}

// startCall starts the isolated call once its mark is committed.
func (g *crashGuard) startCall() {
	p := g.p
	if !g.call.started.IsZero() || !p.commits.markStored() {
		return
	}
	at := g.call.task.offset
	if crashes := g.count.suspect.crashesAt(at); crashes > 0 {
		p.log.Warn("the consumer crashed while it handled only this record: trying it again", zap.Int64("offset", at), zap.Int("crashes", crashes))
	} else {
		p.log.Info("handling a record alone", zap.Int64("offset", at))
	}
	g.call.started = p.now
	p.workers.start(g.call.queue, 1, p.now)
}

// endCall forgets the isolated call if it has returned, or may no longer start.
func (g *crashGuard) endCall(active bool) {
	call := g.call
	switch {
	case call == nil || g.p.workers.busy():
	case !call.started.IsZero():
		// A record that is retried in place returns after each restart, and must not use up the search.
		if len(call.queue.tasks) == 0 || call.queue.tasks[0] != call.task {
			g.count.clear(g.p.now.Sub(call.started))
		}
		g.call = nil
	case !active:
		g.p.queues.putBack(call.queue)
		g.call = nil
	}
}

// deadLetter queues a record for the dead-letter topic without calling the handler.
func (g *crashGuard) deadLetter(t *task) {
	p := g.p
	crashes := g.count.suspect.crashes
	p.log.Error("the record keeps crashing the consumer, and goes to the dead-letter topic", zap.Int64("offset", t.offset), zap.Int("crashes", crashes))
	f := &fault{class: crashClass, message: fmt.Sprintf("the consumer crashed %d times while it handled only this record", crashes)}
	g.culprit = t
	p.waiting.charge(t)
	p.outbox.add(p.retrier.failedRecord(t, f, decision{action: toDLQ, reason: delay.ReasonNonRetryable}, p.c.opts.calendarTime(p.now)))
}

// endSearch tells the other partitions once the culprit's dead letter is committed. Any earlier, a second culprit there could
// crash the process first, at every restart. In this partition the search goes on, because such records tend to come together.
func (g *crashGuard) endSearch() {
	written := g.culprit != nil && g.culprit.rec == nil
	if !written || !g.p.commits.markStored() {
		return
	}
	g.culprit = nil
	for _, other := range g.p.c.owned() {
		if other != g.p {
			other.box.post(other.guard.causeFound)
		}
	}
}

// causeFound ends the search in a partition without a suspect, because another partition's record explains the crashes.
func (g *crashGuard) causeFound() {
	if g.count.suspect.crashes == 0 {
		g.count.reset()
	}
}
