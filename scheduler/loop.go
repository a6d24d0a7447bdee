package scheduler

import (
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/wait"
)

// maxSleep bounds the wait between turns, and so the cost of a clock step or a missed signal.
const maxSleep = time.Second

func (p *partition) run() {
	defer close(p.quit)
	defer p.close()
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	p.reader.open(p.intake.start.from)
	p.log.Info("partition claimed", zap.Int64("committed", p.claim.Committed), zap.Bool("completed_set", p.store.Offsets().Restoring()))
	for {
		wake := wait.Reset(timer, p.turn())
		batches, scanned := p.reader.batches(), p.barrier.scan.batches()
		if p.drains.active(forTruncation) {
			batches, scanned = nil, nil
		}
		select {
		case c := <-p.commands:
			if c == nil {
				return
			}
			c(p)
		case b := <-batches:
			p.accept(b)
		case b := <-scanned:
			if truncated := p.barrier.scan.accept(b, p.reader); truncated {
				p.accept(b)
			}
		case w := <-p.barrier.answers:
			p.barrier.accept(p.store, w)
		case b, open := <-p.refetcher.batches():
			p.refetcher.accept(p.store, b, open)
		case r := <-p.committer.results:
			p.commitEnded(p.committer.finish(r))
		case <-p.port.Ready():
		case <-wake:
		}
	}
}

func (p *partition) accept(b Batch) {
	if truncated := p.intake.accept(p.store, &b); truncated {
		p.logTruncated(b)
	}
}

// turn does a bounded amount of work and returns how long the loop may sleep. It reads the time
// once, so that its decisions agree.
func (p *partition) turn() time.Duration {
	wall, boot, jumps := p.clock.read()
	p.lastTurn.Store(int64(boot))
	p.store.SetTime(wall.UnixMilli(), boot)
	p.committer.observeJumps(jumps, boot)
	p.s.verifyClock()

	p.sender.collect(p.store)
	p.store.YieldMemory()
	if m := p.refetcher.apply(p.store); m != nil {
		p.offsetReused(m)
	}
	p.store.Requeue()
	p.resetIfDrained(boot)
	if rebuilt := p.intake.advance(p.store, wall, boot); rebuilt {
		p.refetcher.expect(boot - p.intake.rebuild.began) // A pass may read the same range.
		p.status.nextAt = boot
	}
	p.barrier.scan.apply(p.store, p.canceller)
	p.barrier.advance(p.store, p.reader, wall.UnixMilli())
	moreDue := p.maySend(boot) && p.sendDue(wall.UnixMilli(), boot)
	barrierAt := p.barrier.ask(p.reader.stalled, boot)
	p.store.Sweep(p.refetcher.stream != nil)
	if p.reader.active() && p.phase != gone {
		p.refetcher.plan(p.store, boot)
	}
	p.store.ChargeIndex()
	p.advancePhase(boot)
	if p.committer.due(p.commitMode(), boot) {
		p.commit(boot)
	}
	if p.status.due(boot) {
		if p.phase == running {
			p.store.Announce(p.port.Expect)
		}
		p.status.latest.Store(p.describe(wall.UnixMilli(), boot))
	}

	if moreDue || p.reader.busy || p.barrier.scan.busy || p.refetcher.runnable() {
		return 0
	}
	wakeAt := min(boot+maxSleep, barrierAt, p.refetcher.wakeAt(p.store, boot), p.committer.wakeAt, p.drains.wakeAt(), p.lingerAt(), p.status.wakeAt)
	return p.store.Idle(wall, wakeAt-boot)
}

func (p *partition) maySend(boot time.Duration) bool {
	if !p.committer.leased(boot) || p.drains.active(forDecision) || p.drains.active(forTruncation) {
		return false
	}
	// While lingering, each chunk is committed before the next, so a new owner repeats at most one.
	return p.phase == running || p.phase == lingering && p.port.InFlight() == p.port.Held() && p.committer.idle()
}

// sendDue reports whether more records can be sent at once.
func (p *partition) sendDue(now int64, boot time.Duration) bool {
	if p.phase == running {
		p.store.RetryRejected()
	}
	more := p.store.Pop(now + faultEarly)
	p.sender.send(p.store, sendLimits{inFlight: p.committer.maxInFlight, oneChunk: p.phase == lingering}, now, boot)
	return more && p.phase == running
}

func (p *partition) commit(boot time.Duration) {
	p.canceller.expireReceipts(p.store.Offsets(), boot)
	p.store.Offsets().SetFormat(p.committer.format(p.sender.limits.used()))
	p.committer.commit(p.intake.progress(p.store, p.committer.limit), p.reader.reached.Epoch, boot)
}

func (p *partition) commitMode() commitMode {
	switch {
	case !p.phase.sends() && p.phase != draining, !p.intake.hasProgress(p.store):
		return commitNever
	case p.drains.active(forTruncation): // The completed set would call new records done.
		return commitNever
	case p.drains.awaitsCommit():
		return commitFinal
	case p.phase == lingering:
		return commitEager
	}
	return commitPeriodic
}
