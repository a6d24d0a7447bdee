package retry

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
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
