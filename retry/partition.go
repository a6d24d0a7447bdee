package retry

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const (
	// longestTimer is the maximum sleep of the partition loop, so that the loop checks on running handlers regularly.
	longestTimer = time.Second
	// metadataLimit is the broker's default for offset.metadata.max.bytes.
	metadataLimit = 4096
)

var (
	errRevoked  = errors.New("the partition went to another process")
	errStopping = errors.New("the consumer stops")
)

// phase is a partition's lifecycle state, which decides whether it may start handlers and commit.
type phase uint8

const (
	running  phase = iota
	draining       // starts no handler; waits for handlers and writes in progress, then commits
	paused         // waits for the rebalance to end; handlers may still be running
	leaving        // revoked; waits for the handlers and discards their results
)

// partition consumes one assigned partition. Its goroutine owns all state except the mailbox and the
// atomic fields.
type partition struct {
	c       *Consumer
	claim   kafkaio.Claim
	log     *zap.Logger
	metrics *partitionMetrics
	box     mailbox
	quit    chan struct{} // closed when the goroutine has ended

	handlerCtx     context.Context //nolint:containedctx // ends when the handlers must stop
	cancelHandlers context.CancelCauseFunc
	ownerCtx       context.Context //nolint:containedctx // ends when the partition is revoked
	revoke         context.CancelCauseFunc
	transactions   sync.WaitGroup // the goroutines of running transactions

	reader   reader
	queues   keyQueues
	workers  workerPool
	retrier  retrier
	outbox   outbox
	waiting  waitingMeter
	progress taskList
	commits  committer
	lease    lease
	drains   drains
	guard    *crashGuard // nil without MaxCrashes

	now      time.Time // when the current iteration of the loop began
	phase    phase
	starved  bool      // in the last iteration, a worker was idle because every queued record's key was busy in another worker
	drainEnd time.Time // when the latest rebalance stops waiting for the members' running handlers
	lingerAt time.Time // when to resume work without waiting for a slow rebalance to end; zero for never
	lingers  bool      // work continues under the old group generation, because the rebalance is slow
	leaveBy  time.Time // when a revoked partition stops waiting for its handlers
	finished bool      // the loop ends after this iteration
}

func newPartition(c *Consumer, claim kafkaio.Claim) *partition {
	known, reached := restore(&claim)
	log := c.log.With(zap.String("topic", claim.Topic), zap.Int32("partition", claim.Partition))
	m := c.metrics.of(claim.Topic)
	route := c.routes[claim.Topic]
	p := &partition{
		c: c, claim: claim, log: log, metrics: m, box: newMailbox(), quit: make(chan struct{}),
		retrier:  retrier{opts: &c.opts, backoff: c.backoff, route: route},
		outbox:   outbox{dlq: route.dlq, log: log, metrics: m, byTopic: map[string]*destination{}},
		waiting:  waitingMeter{bytes: &c.waiting, records: m.waiting},
		progress: newTaskList(claim.TopicID, c.nonce, max(claim.Committed, 0), known),
		lease:    lease{clock: &c.clock, duration: c.parts.Lease},
	}
	p.ownerCtx, p.revoke = context.WithCancelCause(context.Background())
	topics := handlerTopics{business: route.business, read: claim.Topic}
	p.handlerCtx, p.cancelHandlers = context.WithCancelCause(context.WithValue(p.ownerCtx, handlerTopicsKey{}, topics))
	p.reader = reader{source: c.parts.Log, claim: &p.claim, progress: &p.progress, commits: &p.commits, log: log, metrics: m, reached: reached}
	p.queues = newKeyQueues(c.opts.Workers == 1 && !c.opts.KeepOrder, &p.waiting)
	p.workers = workerPool{
		c: c, ctx: p.handlerCtx, box: &p.box, lease: &p.lease, keys: c.keys[route.business], log: log, seconds: m.seconds,
		onReturn: p.jobReturned, jobs: make(chan *job, c.opts.Workers),
	}
	p.commits = committer{interval: c.opts.CommitInterval, progress: &p.progress, lease: &p.lease, log: log, limit: metadataLimit}
	if c.opts.MaxCrashes > 0 {
		p.guard = newCrashGuard(p, known)
	}
	return p
}

func (p *partition) run() {
	defer close(p.quit)
	p.log.Info("partition claimed", zap.Int64("committed", p.claim.Committed), zap.Bool("completed_set", p.progress.known != nil))
	p.reader.start(p.c.opts.StartAtEnd && p.claim.Topic == p.retrier.route.business)
	timer := time.NewTimer(longestTimer)
	defer timer.Stop()
	for {
		idle := p.turn()
		if p.finished {
			break
		}
		batches := p.reader.batches()
		if p.phase == leaving {
			batches = nil
		}
		select {
		case b := <-batches:
			p.now = time.Now()
			p.warnOfHistory(&b)
			p.reader.accept(b)
		case <-p.box.wake:
		case <-wait.Reset(timer, idle):
		}
	}
	p.close()
}

// warnOfHistory logs once that a business partition without a commit begins with records from before the consumer's start.
func (p *partition) warnOfHistory(b *kafkaio.Batch) {
	business := p.claim.Topic == p.retrier.route.business
	if !business || p.reader.positioned() || len(b.Records) == 0 {
		return
	}
	if oldest := time.UnixMilli(b.Records[0].Timestamp); oldest.Before(p.c.clock.start.Truncate(time.Millisecond)) {
		p.log.Warn("the group has no commit here, and handles the partition from its start: set StartAtEnd to skip old records",
			zap.Time("oldest", oldest))
	}
}

// close releases the partition's resources. When it is called, every worker is idle or has been abandoned as hung.
func (p *partition) close() {
	p.reader.close()
	p.revoke(errRevoked)
	p.transactions.Wait()
	p.box.close()
	p.workers.close()
	if p.guard != nil {
		p.guard.unlock()
	}
	p.drains.dismiss(true)
	for t := p.progress.first; t != nil; t = t.after {
		p.waiting.release(t)
	}
}

// turn does all the work that is possible now, and returns how long the loop may sleep.
func (p *partition) turn() time.Duration {
	p.now = time.Now()
	p.c.clock.detectSuspension()
	p.box.runAll()
	overdueAt := p.workers.abandonOverdue(p.now)
	wakeAt := p.wakeQueues()
	p.blockSlowQueues()
	p.enqueueBatch()
	active := p.phase == running && p.leased() && !p.c.hasFailed.Load()
	switch {
	case p.guard != nil:
		p.guard.dispatch(active)
	case active:
		p.dispatch(p.now)
	}
	if active {
		p.starved = p.starving()
	} else {
		p.workers.halt()
	}
	var resendAt time.Time
	drainBy := p.drains.deadline()
	if active || p.phase == draining && drainBy.IsZero() && p.leased() {
		resendAt = p.sendFailed()
	}
	p.advancePhase()
	commitAt := p.maybeCommit()
	return p.untilFirst(overdueAt, wakeAt, resendAt, commitAt, p.leaveBy, p.lingerAt, drainBy)
}

// leastTimer is the minimum sleep, so that a deadline in the past does not make the loop spin.
const leastTimer = time.Millisecond

// untilFirst returns the time until the earliest non-zero deadline, between leastTimer and
// longestTimer.
func (p *partition) untilFirst(times ...time.Time) time.Duration {
	wait := longestTimer
	for _, t := range times {
		if !t.IsZero() {
			wait = min(wait, t.Sub(p.now))
		}
	}
	return max(wait, leastTimer)
}

// mailbox is an unbounded queue of functions for a partition's goroutine to run. Posting never blocks.
type mailbox struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex // guards the fields below
	events []func()
	closed bool
}

func newMailbox() mailbox { return mailbox{wake: make(chan struct{}, 1)} }

// post queues event for the owning goroutine. It returns false if the mailbox is closed.
func (m *mailbox) post(event func()) bool {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return false
	}
	m.events = append(m.events, event)
	first := len(m.events) == 1
	m.mu.Unlock()
	if first {
		wait.Signal(m.wake)
	}
	return true
}

func (m *mailbox) runAll() {
	m.mu.Lock()
	events := m.events
	m.events = nil
	m.mu.Unlock()
	for _, event := range events {
		event()
	}
}

func (m *mailbox) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.runAll()
}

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

const (
	// lingerAfter is how long a partition stays paused for a rebalance, after the wait for its running handlers has ended. If the
	// rebalance takes longer, the partition resumes work under the old group generation. It then commits every lingerInterval,
	// so that its next owner repeats few records.
	lingerAfter    = 2 * time.Second
	lingerInterval = 50 * time.Millisecond
)

// beginDrain stops starting handlers, for a rebalance or shutdown. If the partition is already revoked, a
// rebalance does not wait for the running handlers, but a shutdown does.
func (p *partition) beginDrain(o *drainRequest) {
	p.drains.add(o)
	if !o.stop {
		p.drainEnd = o.end
	}
	if p.phase == leaving {
		p.drains.dismiss(false)
		return
	}
	p.phase = draining
	p.lingerAt = time.Time{}
	p.lingers = false
	p.workers.halt()
}

// expireDrain ends the wait for running handlers in a rebalance or, if stop is true, in a shutdown. A shutdown also cancels them.
func (p *partition) expireDrain(stop bool) {
	if p.drains.expire(stop, p.now) && stop {
		p.cancelHandlers(errStopping)
	}
	if stop && p.phase == leaving {
		p.leaveBy = p.now
	}
}

// advancePhase moves the partition through a rebalance or shutdown. It tells waiting callers when the
// partition has drained, resumes work if a rebalance is slow, and stops a revoked partition.
func (p *partition) advancePhase() {
	if p.phase == leaving {
		if !p.now.Before(p.leaveBy) {
			p.workers.abandonAll()
		}
		p.finished = !p.workers.busy()
		return
	}
	if !p.drains.active() {
		p.linger()
		return
	}
	switch completed := p.drains.complete(p.drained); {
	case !completed:
	case p.drains.active():
		p.lingers = true // a shutdown is still waiting for handlers that began before the rebalance
	default:
		p.phase = paused
		if !p.drains.stopping {
			p.lingerAt = p.now.Add(max(p.drainEnd.Sub(p.now), 0) + lingerAfter)
		}
	}
}

// drained reports whether a rebalance or shutdown can stop waiting for the partition. Once the group generation has ended,
// only a shutdown waits for a commit: the consumer may keep the partition in the next generation, and can commit then.
func (p *partition) drained(o *drainRequest) bool {
	c := &p.commits
	over := c.fenced && !o.stop
	if !o.settled {
		idle := !p.workers.busy() && (over || !p.outbox.busy(p.now))
		patient := o.stop && p.now.Before(o.giveUp.Add(-lastCommit)) && p.workers.busy()
		o.settled = idle || o.expired && !patient
	}
	stored := !c.inFlight && (over || !p.reader.positioned() || c.upToDate())
	return o.settled && stored || o.expired && !p.now.Before(o.giveUp)
}

// linger resumes work under the old group generation if a rebalance is slow, as it is after a member crashes.
// That is safe, because this consumer owns the partition until the new generation begins (see Consumer.Quiesce).
func (p *partition) linger() {
	if p.lingerAt.IsZero() || p.now.Before(p.lingerAt) {
		return
	}
	p.lingerAt = time.Time{}
	if p.phase == paused && !p.commits.fenced { // No need to check the lease: the loop does so before it starts a handler.
		p.phase = running
		p.lingers = true
		p.log.Info("the rebalance is slow: continuing under the old generation", zap.String("session", p.commits.session.ID()))
	}
}

// leased reports whether this consumer certainly still owns the partition. A process that was suspended, or
// cannot reach the group coordinator, may have lost the partition without knowing.
func (p *partition) leased() bool { return !p.commits.fenced && p.lease.valid(p.now) }

// fence stops handler calls and commits under session s, whose generation has ended.
func (p *partition) fence(s kafkaio.Session) {
	if p.commits.session == s {
		p.commits.fenced = true
		p.workers.halt()
	}
}

// quiesce stops all writes and commits under the old generation. Running handlers continue, and a
// shutdown keeps waiting for them.
func (p *partition) quiesce() {
	p.drains.dismiss(false)
	p.lingerAt = time.Time{}
	p.lingers = false
	p.fence(p.commits.session)
	if p.phase != leaving && !p.drains.active() {
		p.phase = paused
	}
}

// adopt lets the partition keep its state in a new group generation, and reports whether it could. The group's
// latest commit must be this consumer's, which proves that no other member has worked on the partition.
func (p *partition) adopt(s kafkaio.Session, claim kafkaio.Claim) bool {
	c := &p.commits
	ours := c.accepted.is(&claim) || c.sent.is(&claim) || p.wrote(&claim)
	unchanged := c.accepted.session == nil && claim.Committed == p.claim.Committed && claim.Metadata == p.claim.Metadata
	if p.phase == leaving || claim.TopicID != p.claim.TopicID || !ours && !unchanged {
		return false
	}
	p.beginSession(s)
	p.log.Info("partition kept", zap.Int("with_handlers", len(p.workers.running)))
	return true
}

// wrote reports whether this consumer made the group's current commit, by looking for its own random nonce in the commit metadata.
// Comparing with the last commit sent or acknowledged is not enough: a response can be lost, and later commits may fail.
func (p *partition) wrote(claim *kafkaio.Claim) bool {
	set, err := offset.Decode(claim.Metadata, claim.TopicID, claim.Committed)
	if err != nil || p.commits.sent.session == nil {
		return false
	}
	marked := p.guard != nil && markedBy(set.Nonce, p.c.nonce)
	return marked || set.Nonce == unmarked(p.c.nonce)
}

// beginSession starts work under a new group generation. During a shutdown the partition only commits, and starts no handler.
func (p *partition) beginSession(s kafkaio.Session) {
	switch {
	case p.drains.active():
		p.phase = draining
	case p.drains.stopping:
		p.phase = paused
	default:
		p.phase = running
	}
	p.commits.begin(s)
}

// leave gives up the partition. It cancels the running handlers, and gives them the time patience to
// return. Their results are discarded, because the new owner handles the same records.
func (p *partition) leave(patience time.Duration) {
	p.drains.dismiss(false)
	p.phase = leaving
	p.leaveBy = p.now.Add(patience)
	p.lingerAt = time.Time{}
	p.workers.halt()
	p.revoke(errRevoked)
}

const (
	// cancelGrace is how long handlers may take to return after a shutdown has cancelled their context.
	cancelGrace = time.Second
	// lastCommit is the timeout for a partition's final commit in a rebalance or shutdown.
	lastCommit = 3 * time.Second
)

// drainRequest asks a partition to start no more handlers, wait for running ones, commit, and close the done
// channel. A partition can have two requests with separate deadlines: one from a shutdown and one from a rebalance.
type drainRequest struct {
	stop    bool      // true for a shutdown, which cancels slow handlers; false for a rebalance
	end     time.Time // when to stop waiting for running handlers; zero if unknown
	expired bool      // the wait for running handlers has timed out
	settled bool      // the handlers have returned, or are no longer awaited
	giveUp  time.Time // when to stop waiting for the commit
	done    chan struct{}
}

type drains struct {
	requests []*drainRequest
	stopping bool // a shutdown has begun, so no handler starts again
}

func (d *drains) add(o *drainRequest) {
	d.requests = append(d.requests, o)
	d.stopping = d.stopping || o.stop
}

func (d *drains) active() bool { return len(d.requests) > 0 }

// complete ends the shutdown and rebalance requests for which finished returns true, and wakes their callers. It reports whether
// it ended any.
func (d *drains) complete(finished func(*drainRequest) bool) bool {
	before := len(d.requests)
	d.requests = slices.DeleteFunc(d.requests, func(o *drainRequest) bool {
		if !finished(o) {
			return false
		}
		close(o.done)
		return true
	})
	return len(d.requests) < before
}

// dismiss makes rebalances stop waiting for the partition at once. If all is set, shutdowns stop waiting too.
func (d *drains) dismiss(all bool) {
	d.complete(func(o *drainRequest) bool { return all || !o.stop })
}

// expire ends the wait for running handlers, and starts the timeout for the partition's final commit. It does so for
// a shutdown if stop is true, and otherwise for a rebalance. It reports whether any such wait was still going on.
func (d *drains) expire(stop bool, now time.Time) (expired bool) {
	for _, o := range d.requests {
		if o.stop != stop || o.expired {
			continue
		}
		o.expired = true
		o.giveUp = now.Add(lastCommit)
		expired = true
		if o.stop {
			o.giveUp = o.giveUp.Add(cancelGrace)
		}
	}
	return expired
}

// deadline returns the earliest time at which a rebalance or shutdown stops waiting for the final commit, or zero.
func (d *drains) deadline() (until time.Time) {
	for _, o := range d.requests {
		if o.expired && (until.IsZero() || o.giveUp.Before(until)) {
			until = o.giveUp
		}
	}
	return until
}

// settled reports whether a rebalance or shutdown now waits only for the final commit.
func (d *drains) settled() bool {
	return slices.ContainsFunc(d.requests, func(o *drainRequest) bool { return o.settled })
}
