package retry

import (
	"regexp"
	"time"

	"go.uber.org/zap"
)

const (
	// lookahead is how many records of a partition may be queued for the workers. It is large, so that one key with many
	// records cannot fill the queues and leave workers idle. The limit is workAhead records per worker if that is more.
	lookahead = 256
	workAhead = 16
	// slowAfter is how long a handler may run before the records behind it stop counting against the limit on queued
	// records. Those records are then copied out of their fetch buffer, so a shorter time would cause more copying.
	slowAfter = time.Second
)

// enqueueBatch moves records from the fetched batch to the per-key queues, until the batch is empty or the queues are full.
func (p *partition) enqueueBatch() {
	if !p.reader.have || p.full() {
		return
	}
	if p.reader.batch.Truncated {
		if p.guard != nil {
			p.guard.count.truncated(p.reader.batch.Next)
		}
		p.reader.truncate()
		return
	}
	records := p.reader.unread()
	tasks := make([]task, min(p.room(), len(records)))
	n := 0
	for ; len(records) > 0 && n < len(tasks) && !p.full(); records = records[1:] {
		rec := &records[0]
		if !p.reader.consume(rec) {
			continue
		}
		t := &tasks[n]
		n++
		t.rec = p.retrier.withOwnSnoozes(rec)
		t.offset = rec.Offset
		p.progress.add(t)
		if p.guard != nil && p.guard.count.exceeded(t.offset) {
			p.guard.deadLetter(t)
			continue
		}
		p.queues.add(t)
	}
	if len(records) == 0 {
		p.reader.endBatch()
	}
}

// full reports whether the partition must stop taking new records because too many are waiting. Records wait to be
// written to a retry or dead-letter topic, or behind a slow or failing record.
func (p *partition) full() bool {
	n := p.outbox.count + p.queues.blocked
	return n >= p.c.opts.MaxWaiting || n > 0 && p.c.waiting.Load() >= maxWaitingBytes
}

// room returns how many more records may be queued for workers.
func (p *partition) room() int {
	most := max(lookahead, workAhead*p.c.opts.Workers) + p.queues.blocked
	if p.queues.single {
		most = 2 * runLength
	}
	return max(most-p.queues.size, 0)
}

// starving reports whether a worker is idle only because the queues are full of records whose keys are already being handled.
func (p *partition) starving() bool {
	return p.workers.available() && p.reader.have && !p.queues.single && p.room() == 0
}

// blockSlowQueues marks the queue of each key with a slow handler as blocked. Records in a blocked queue do
// not count against the limit on queued records, so records of other keys can be queued for the idle workers.
func (p *partition) blockSlowQueues() {
	if !p.starved {
		return
	}
	for _, j := range p.workers.running {
		if p.now.Sub(p.c.clock.start)-time.Duration(j.began.Load()) >= slowAfter {
			p.queues.setBlocked(j.queue, true)
		}
	}
}

// wakeQueues wakes the queues whose next attempt is due by the calendar. It returns when the next one is due by the
// machine's clock, or zero.
func (p *partition) wakeQueues() time.Time {
	now := p.c.opts.calendarTime(p.now)
	next := p.queues.wake(now)
	if next.IsZero() {
		return next
	}
	return p.now.Add(next.Sub(now))
}

func (p *partition) dispatch(now time.Time) {
	for p.workers.available() {
		full := p.full()
		q := p.queues.next(full)
		if q == nil {
			return
		}
		n := 1
		if p.queues.single && !full && q.tasks[0].calls == 0 {
			n = min(runLength, len(q.tasks))
		}
		p.workers.start(q, n, now)
	}
}

// jobReturned completes the records that a job has handled, and processes the failure that ended it, if
// any.
func (p *partition) jobReturned(j *job, done int, failed *fault) {
	p.settle(j, done)
	switch {
	case failed != nil:
		p.handlerFailed(j.queue, j.tasks[done], failed)
	case done == 0: // The job was halted while it waited for its key.
		p.queues.putBack(j.queue)
	default:
		p.queues.release(j.queue)
	}
}

// handlerFailed schedules another attempt at a queue's first record, or queues the record for a retry or dead-letter topic.
func (p *partition) handlerFailed(q *keyQueue, t *task, f *fault) {
	if p.handlerCtx.Err() != nil {
		// The consumer cancelled the handler's context, so the call is neither a failure nor a success.
		p.queues.release(q)
		return
	}
	now := p.c.opts.calendarTime(p.now)
	if f.snooze > 0 {
		p.handlerSnoozed(q, t, f, now)
		return
	}
	p.metrics.failures[f.cause].Inc()
	t.calls++
	s := p.retrier.decide(t, f, now, p.queues.single || p.starved)
	p.logFailure(t, f, s)
	switch s.action {
	case retryQuickly:
		p.queues.sleep(q, now.Add(s.wait))
	case retryInPlace:
		t.rounds++
		p.queues.setBlocked(q, true)
		p.queues.sleep(q, now.Add(s.wait))
	case toRetryTopic, toDLQ:
		p.moveToOutbox(q, p.retrier.failedRecord(t, f, s, now))
	}
}

// moveToOutbox takes a queue's first record, x, out of the way of its key's later records.
func (p *partition) moveToOutbox(q *keyQueue, x *failedRecord) {
	p.queues.setBlocked(q, false)
	p.queues.pop(q, 1)
	p.queues.release(q)
	p.waiting.charge(x.task)
	p.outbox.add(x)
}

// logFailure logs a failed call. The more final the decision, the higher the level.
func (p *partition) logFailure(t *task, f *fault, s decision) {
	level := zap.DebugLevel
	text := "the handler failed; the record is retried in place"
	switch s.action {
	case toRetryTopic:
		level = zap.InfoLevel
		text = "the handler failed; the record goes to the retry topic"
	case toDLQ:
		level = zap.WarnLevel
		text = "the handler failed; the record goes to the dead-letter topic"
	case retryQuickly, retryInPlace:
	}
	if entry := p.log.Check(level, text); entry != nil {
		fields := []zap.Field{zap.Int64("offset", t.offset), zap.String("class", f.class)}
		if f.stack != "" {
			fields = append(fields, zap.String("stack", stackArguments.ReplaceAllString(f.stack, "(...)")))
		}
		entry.Write(fields...)
	}
	// An error's text or a panic's value may quote the payload or a credential.
	p.log.Debug("the handler's error", zap.Int64("offset", t.offset), zap.String("error", f.message))
}

// stackArguments matches the values of the arguments in a stack trace, where a number can be an account's.
var stackArguments = regexp.MustCompile(`(?m)\([^()\n]+\)$`)

// settle marks the records that a worker has handled, j.tasks[:done], as complete. It skips those that are already marked.
func (p *partition) settle(j *job, done int) {
	n := done - j.seen
	if n <= 0 {
		return
	}
	p.queues.setBlocked(j.queue, false)
	p.queues.pop(j.queue, n)
	for ; j.seen < done; j.seen++ {
		p.finish(j.tasks[j.seen])
	}
	p.retrier.succeeded()
	p.metrics.done.Add(float64(n))
}

// finish completes a record, so that the next commit includes it.
func (p *partition) finish(t *task) {
	p.waiting.release(t)
	p.progress.finish(t)
	p.commits.dirty = true
	if p.guard != nil {
		p.guard.count.completed(t.offset)
	}
}

// collect marks the records that busy workers have handled so far as complete.
func (p *partition) collect() {
	for _, j := range p.workers.running {
		if at := j.at.Load(); at > 0 {
			p.settle(j, int(at))
		}
	}
}
