package scheduler

import (
	"time"

	"delay-scheduler/internal/base/wait"
)

// maxSleep is the longest time between two readings of the clock. It limits how late a clock step can make a record.
const maxSleep = time.Second

// resultWait is how long the results of sends and commits may stay unprocessed if nothing depends on them. Under steady traffic,
// that saves the loop one wake-up for each send, and the cost of waiting on channels that are rarely used.
const resultWait = 25 * time.Millisecond

func (p *partition) run(memory []remembered) {
	defer close(p.quit)
	defer p.close()
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	p.restore(memory)
	for {
		var wake <-chan time.Time
		d := p.turn()
		acks, woken, answers, commits, written := p.port.Ready(), p.sleeper.wake, p.barrier.answers, p.committer.results, p.progress.results
		if d <= resultWait && !p.awaitsResults() {
			acks, woken, answers, commits, written = nil, nil, nilIfEmpty(answers), nilIfEmpty(commits), nilIfEmpty(written)
		}
		if d == never {
			timer.Stop()
		} else {
			wake = wait.Reset(timer, d)
		}
		batches, scanned := p.reader.batches(), p.barrier.scan.batches()
		if p.drains.active(forTruncation) {
			batches, scanned = nil, nil
		}
		toCarry, carried := p.carrier.channels()
		select {
		case c := <-p.commands:
			if c == nil {
				return
			}
			p.sleeper.awake(p.clock.Boot())
			c(p)
		case b := <-batches:
			p.accept(b)
		case b := <-scanned:
			if truncated := p.barrier.scan.accept(p.store, b, p.reader); truncated {
				p.accept(b)
			}
		case w := <-answers:
			p.barrier.accept(p.store, w)
		case b, open := <-p.refetcher.batches():
			p.refetcher.accept(p.store, b, open)
		case b, open := <-toCarry:
			p.carrier.accept(p.store, b, open)
		case a := <-carried:
			p.carrier.finish(a)
		case r := <-commits:
			if r.err == nil {
				p.s.lease.renew(r.commit)
			} else if r.commit.records > 0 {
				p.transactions.discard()
			}
			p.commitEnded(p.committer.finish(r))
		case finish := <-written:
			finish()
		case <-acks:
		case <-woken:
		case <-wake:
		}
	}
}

// awaitsResults reports whether the loop must process the results of sends and commits as soon as they arrive. It must if other
// work waits for those results, or for the capacity and memory that the records in flight take.
func (p *partition) awaitsResults() bool {
	return p.phase != running || p.transactions != nil || p.drains.any() || p.store.Waiting() || p.reader.halted() ||
		p.refetcher.stream != nil || p.barrier.asking
}

// nilIfEmpty returns the buffered channel c if it holds a value. Otherwise it returns nil, which a select ignores.
func nilIfEmpty[T any](c chan T) chan T {
	if len(c) == 0 {
		return nil
	}
	return c
}

func (p *partition) accept(b Batch) {
	if p.idle {
		p.sleeper.awake(p.clock.Boot())
	}
	p.losses.addUnread(b.Lost, b.LogStart)
	truncated := p.intake.accept(p.store, &b)
	if b.Err == nil {
		p.intake.reportGap(&b, &p.losses)
	}
	if truncated {
		p.logTruncated(b)
	}
}

// turn runs one iteration of the partition's loop. It returns how long the loop may sleep, or the constant never if
// the partition is idle. It reads the time only once, so that all its decisions use the same time.
func (p *partition) turn() time.Duration {
	wall, boot, jumps := p.clock.read()
	p.sleeper.awake(boot)
	p.store.SetTime(wall.UnixMilli(), boot)
	p.committer.observeJumps(jumps, boot)
	if p.idle {
		p.committer.shareLease(p.s.lease.latest())
	}
	p.s.verifyClock()
	p.s.alarm.Advance()

	p.sender.collect(p.store)
	p.store.YieldMemory()
	if m := p.refetcher.apply(p.store); m != nil {
		p.offsetReused(m)
	}
	p.store.Requeue()
	p.resetIfDrained(boot)
	p.read(wall, boot)
	p.readAhead(wall.UnixMilli())
	moreDue := p.maySend(boot) && p.sendDue(wall.UnixMilli(), boot)
	barrierAt := p.barrier.ask(p.reader.halted(), boot)
	p.store.Sweep(p.refetcher.stream != nil)
	p.refetcher.age(boot)
	if p.reader.active() && p.phase != gone && p.progress.maySend() {
		p.refetcher.plan(p.store, boot)
	}
	carryAt := p.carry(wall.UnixMilli(), boot)
	progressAt := p.progress.advance(p.store, p.commitMode() != commitNever && !p.committer.fenced, wall.UnixMilli(), boot)
	p.store.ChargeIndex()
	p.advancePhase(boot)
	idleUntil := p.idleUntil(wall.UnixMilli())
	p.idle = idleUntil > wall.UnixMilli()
	if p.committer.due(p.commitMode(), p.transactions.batchDue(p.progress, p.store, wall.UnixMilli(), boot), boot) {
		p.commit(boot)
		p.idle = false
	}
	if p.status.due(boot) {
		if p.phase == running {
			p.store.Announce(p.port.Expect)
		}
		retention := p.s.opts.retention(p.claim.Topic) // Read before describe: a change during that call then triggers a new status.
		st := p.describe(wall.UnixMilli(), boot)
		st.idle, st.retention = p.idle, retention
		p.status.latest.Store(st)
	}

	if moreDue || p.reader.busy && !p.reader.paused || p.barrier.scan.busy || p.refetcher.runnable() {
		return 0
	}
	if p.idle && p.status.wakeAt == never {
		p.sleeper.alarm.Store(&deadline{wall: idleUntil, boot: p.committer.repeatAt()})
		return never
	}
	wakeAt := min(boot+maxSleep, barrierAt, carryAt, progressAt, p.refetcher.wakeAt(p.store, boot), p.committer.wakeAt, p.drains.wakeAt(), p.lingerAt(), p.status.wakeAt)
	sleep := p.store.Idle(wall, wakeAt-boot)
	if sleep < wakeAt-boot { // The sleep ends at a due time, so it must be precise. Subtract this turn's duration, and set the alarm.
		sleep -= p.clock.Boot() - boot
		p.s.alarm.Add(sleep)
	}
	return sleep
}

func (p *partition) read(wall time.Time, boot time.Duration) {
	p.canceller.copies.forgetInFlight()
	limit := p.progress.readLimit(p.store.Offsets(), boot)
	if rebuilt := p.intake.advance(p.store, limit, wall, boot); rebuilt {
		p.refetcher.expect(boot - p.intake.rebuild.began) // Refetching payloads may take as long as this first read did.
		p.status.nextAt = boot
	}
	p.progress.observe(p.store.Offsets())
	p.store.SetSending(p.progress.maySend())
	p.store.LimitRefetching(p.progress.maxRefetching())
}

func (p *partition) readAhead(now int64) {
	before := p.store.Offsets().Judged()
	if p.barrier.scan.apply(p.store, p.canceller, p.reader); p.store.Offsets().Judged() > before {
		p.committer.markRead()
	}
	p.intake.start.observe(max(p.store.Offsets().Next(), p.barrier.scan.next))
	p.barrier.advance(p.store, p.reader, p.carrier.active(), now)
}

func (p *partition) maySend(boot time.Duration) bool {
	if !p.intake.start.done() {
		return false
	}
	if !p.committer.leased(boot) || p.drains.resetting() || !p.progress.maySend() || p.carrier.blocksSending(p.judged(), boot) {
		return false
	}
	// During a slow rebalance, commit each chunk of records before sending the next, so that a new owner repeats at most one chunk.
	return p.phase == running || p.phase == lingering && p.port.InFlight() == p.port.Held() && p.committer.settled()
}

// sendDue sends the records that are due, and reports whether more can be sent without waiting.
func (p *partition) sendDue(now int64, boot time.Duration) bool {
	if p.phase == running {
		p.store.RetryRejected()
	}
	more := p.store.Pop(now + faultEarly)
	p.store.ExpireWaiting(p.source.Rules)
	if p.transactions.lastBatchCut() {
		p.store.SortLanes()
	}
	p.sender.send(p.store, sendLimits{inFlight: p.progress.maxInFlight(), oneChunk: p.phase == lingering}, now, boot)
	return more && p.phase == running
}
