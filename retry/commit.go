package retry

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// commitPause is the wait before a failed commit is retried.
const commitPause = 500 * time.Millisecond

// sentCommit describes a commit that was sent. A random nonce in the metadata distinguishes it from other members' commits.
type sentCommit struct {
	offset   int64
	metadata string
	at       time.Time
	lease    int64           // if this commit succeeds, the consumer is sure to own the partition until this time (ns on leaseClock)
	session  kafkaio.Session // nil if no commit was sent

	mark      crashMark
	completed int64 // progress.completed when it was sent
}

func (c *sentCommit) is(claim *kafkaio.Claim) bool {
	return c.session != nil && c.offset == claim.Committed && c.metadata == claim.Metadata
}

// committer decides when a partition commits, and tracks the results. Only one commit, plain or
// transactional, is in flight at a time, because the broker could store two commits in either order.
type committer struct {
	interval time.Duration
	progress *taskList
	lease    *lease
	log      *zap.Logger

	session        kafkaio.Session
	fenced         bool // the session's generation has ended
	limit          int  // maximum metadata length
	dirty          bool // progress has changed since the last commit
	inFlight       bool
	sent, accepted sentCommit // the last commit that was sent, and the last that succeeded
	errors         int        // consecutive failed commits
	notBefore      time.Time  // end of the pause after a failed commit
	markInDoubt    bool       // no commit has succeeded since sent.mark changed
}

// begin starts committing in a new group generation. The partition has just been assigned, so begin also
// renews the lease: the time for which this consumer is sure to own the partition.
func (c *committer) begin(s kafkaio.Session) {
	c.session = s
	c.fenced = false
	c.errors = 0
	c.dirty = true
	c.lease.clock.detectSuspension()
	c.lease.end.Store(c.lease.endFrom(time.Now()))
}

// upToDate reports whether nothing has changed since a successful commit of the current session.
func (c *committer) upToDate() bool { return !c.dirty && c.accepted.session == c.session }

// setMark sets the crash mark of the following commits.
func (c *committer) setMark(m crashMark) {
	c.dirty = c.dirty || m != c.progress.mark
	c.progress.mark = m
}

// markStored reports whether the group's commit is known to have the current crash mark.
func (c *committer) markStored() bool { return c.sent.mark == c.progress.mark && !c.markInDoubt }

// uncommitted counts the records that were completed after the last successful commit was sent.
func (c *committer) uncommitted() int64 { return c.progress.completed - c.accepted.completed }

// awaited reports whether handlers wait for a commit under MaxCrashes, or soon will.
func (c *committer) awaited() bool {
	farAhead := c.progress.mark.crashes > 0 && c.uncommitted() >= maxUncommitted/2
	return farAhead || !c.markStored()
}

// dueAt returns when the next commit is due, or false if none is needed. If lingering is set, work is continuing during a
// slow rebalance, and commits are more frequent. If final is set, the last commit before a rebalance or shutdown is due now.
func (c *committer) dueAt(now time.Time, lingering, final bool) (time.Time, bool) {
	due := c.sent.at.Add(c.interval)
	switch {
	case c.awaited():
		due = now
	case lingering && c.dirty:
		due = c.sent.at.Add(min(lingerInterval, c.interval))
	case final:
		if c.upToDate() {
			return time.Time{}, false
		}
		due = now
	case !c.dirty && c.lease.duration == 0:
		return time.Time{}, false
	case !c.dirty:
		due = c.sent.at.Add(c.lease.duration / 2)
	}
	if !c.lease.valid(now) {
		due = now
	}
	if c.errors > 0 && due.Before(c.notBefore) {
		due = c.notBefore
	}
	return due, true
}

// prepare builds a commit and marks it as in flight. For a transactional commit, the map argument holds the failed
// records that the transaction writes to a retry or dead-letter topic. The commit counts those records as complete.
func (c *committer) prepare(now time.Time, also map[*task]bool) sentCommit {
	enc := c.progress.encode(c.limit, also)
	c.dirty = false
	c.inFlight = true
	c.markInDoubt = !c.markStored()
	c.sent = sentCommit{
		offset: enc.Offset, metadata: enc.Metadata, at: now, session: c.session, lease: c.lease.endFrom(now),
		mark: c.progress.mark, completed: c.progress.completed,
	}
	return c.sent
}

// finish records the result of a commit. It returns an error only if the partition must stop: when a commit
// of the current session failed with ErrFenced or ErrGone.
func (c *committer) finish(sent sentCommit, err error, now time.Time) error {
	c.inFlight = false
	if err == nil {
		if c.errors > 0 {
			c.log.Info("commits succeed again")
		}
		c.accepted = sent
		c.errors = 0
		c.markInDoubt = false
		c.lease.end.Store(sent.lease)
		return nil
	}
	c.dirty = true
	switch {
	case sent.session != c.session: // The commit was from an old generation; the next commit covers its progress.
	case errors.Is(err, kafkaio.ErrFenced), errors.Is(err, kafkaio.ErrGone):
		return err
	case errors.Is(err, kafkaio.ErrMetadataTooLarge):
		c.limit = len(sent.metadata) / 2 // halve the limit at each rejection, down to no metadata at all
		c.log.Warn("the broker rejected the commit metadata as too large; lowering the limit", zap.Int("limit", c.limit))
	default:
		c.errors++
		if c.errors == 1 {
			c.log.Warn("commit failed; retrying", zap.Error(err))
		}
		c.notBefore = now.Add(commitPause)
	}
	return nil
}

// abort records that a transaction failed to commit. If the outcome is uncertain, no further commit is made
// in this session, because a later commit could overwrite the offset that the transaction stored.
func (c *committer) abort(uncertain bool) {
	c.inFlight = false
	c.dirty = true
	c.fenced = c.fenced || uncertain
}

// maybeCommit sends a commit if one is due. Otherwise it returns when the next one is due, or zero if none is scheduled.
func (p *partition) maybeCommit() (next time.Time) {
	c := &p.commits
	if c.inFlight || c.fenced || !p.reader.positioned() || p.phase != running && p.phase != draining {
		return time.Time{}
	}
	p.collect()
	due, needed := c.dueAt(p.now, p.lingers, p.phase == draining && p.drains.settled())
	if !needed || p.now.Before(due) {
		return due
	}
	sent := c.prepare(p.now, nil)
	commit := p.commitFor(sent)
	commit.Done = func(err error) { p.box.post(func() { p.committed(sent, err) }) }
	c.session.Commit([]kafkaio.Commit{commit})
	return time.Time{}
}

func (p *partition) commitFor(sent sentCommit) kafkaio.Commit {
	return kafkaio.Commit{Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: sent.offset, Metadata: sent.metadata, Epoch: p.reader.reached.Epoch}
}

func (p *partition) committed(sent sentCommit, err error) {
	err = p.commits.finish(sent, err, p.now)
	switch {
	case errors.Is(err, kafkaio.ErrFenced):
		p.fence(sent.session)
		p.c.fenced(sent.session)
		p.log.Info("the commit was fenced: the generation has ended", zap.String("session", sent.session.ID()))
	case errors.Is(err, kafkaio.ErrGone):
		p.log.Warn("the topic was deleted: its pending records are dropped")
		p.leave(p.c.opts.abandonAfter())
	}
}

// task is a record that has been read but not completed.
type task struct {
	rec    *delay.Record // set to nil on completion, because the record keeps its whole batch in memory
	offset int64

	before, after *task // neighbours in the partition's list of pending tasks, which is sorted by offset

	calls  int   // failed handler calls for this record in this process
	rounds int32 // retries made in this process after a backoff; used only with the consumer option KeepOrder
	first  int64 // time of the first failure under KeepOrder, in epoch ms; 0 if none
	weight int64 // bytes counted against maxWaitingBytes; 0 unless the record waits
}

// taskList tracks which records of a partition are complete. It stores only the incomplete records, so it
// stays small even if one record holds back the committed offset for days.
type taskList struct {
	id    offset.TopicID
	nonce uint64
	mark  crashMark // zero without MaxCrashes

	first, last *task // the pending tasks, by offset
	next        int64 // the reading position
	done        int64 // no higher offset is completed; -1 if none is
	completed   int64 // the number of tasks finished

	known *offset.Set // the previous owner's commit; nil once reading has passed all that it describes
}

func newTaskList(id offset.TopicID, nonce uint64, start int64, known *offset.Set) taskList {
	g := taskList{id: id, nonce: nonce, next: start, done: -1, known: known}
	g.advance(start)
	return g
}

// read moves the reading position past the given offset, and reports whether the record there is already complete.
// An offset below the reading position counts as complete.
func (g *taskList) read(at int64) (done bool) {
	if at < g.next {
		return true
	}
	g.next = at + 1
	if g.known.FinishedInOrder(at) {
		g.done = max(g.done, at)
		return true
	}
	return false
}

// watermark returns the offset below which all records are complete.
func (g *taskList) watermark() int64 {
	if g.first != nil {
		return g.first.offset
	}
	return g.next
}

func (g *taskList) add(t *task) {
	t.before = g.last
	if g.last == nil {
		g.first = t
	} else {
		g.last.after = t
	}
	g.last = t
}

// advance moves the reading position to the offset next. Skipped offsets are taken to hold no record.
func (g *taskList) advance(next int64) {
	g.next = max(g.next, next)
	if g.known != nil && g.next >= g.known.Reached() {
		g.known = nil
	}
}

// truncate forgets the progress at or above the offset end, after a log truncation. No record there may be pending.
func (g *taskList) truncate(end int64) {
	g.next = min(g.next, end)
	g.done = min(g.done, end-1)
	if g.known != nil {
		g.known = g.known.Below(end)
	}
}

func (g *taskList) finish(t *task) {
	if t.before == nil {
		g.first = t.after
	} else {
		t.before.after = t.after
	}
	if t.after == nil {
		g.last = t.before
	} else {
		t.after.before = t.before
	}
	g.done = max(g.done, t.offset)
	g.completed++
	t.rec = nil
	t.before = nil
	t.after = nil
}

// encode returns the commit for the current progress, with at most limit bytes of metadata. For a transactional commit,
// the map holds the records that the transaction completes; they are encoded as complete.
func (g *taskList) encode(limit int, also map[*task]bool) offset.Encoded {
	done := g.done
	for t := range also {
		done = max(done, t.offset)
	}
	var pending []int64
	for t := g.first; t != nil; t = t.after {
		if !also[t] {
			pending = append(pending, t.offset)
		}
	}
	start := g.next
	if len(pending) > 0 {
		start = pending[0]
	}
	o := offset.Options{TopicID: g.id, Start: start, Nonce: g.mark.nonce(g.nonce, start)}
	return offset.EncodeInOrder(o, pending, done, g.next, g.known, limit)
}

// lease is the time after a successful commit for which this consumer is sure to own a partition, and so may start handlers.
type lease struct {
	clock    *leaseClock
	duration time.Duration // 0: the lease never expires
	end      atomic.Int64  // when the lease expires, in ns on leaseClock
}

// valid reports whether the consumer is still sure to own the partition. Each worker checks this itself, because
// after a suspension a worker may run before the partition's goroutine notices that ownership may be lost.
func (l *lease) valid(now time.Time) bool {
	return l.duration == 0 || l.clock.elapsed(now) < l.end.Load()
}

func (l *lease) endFrom(now time.Time) int64 { return l.clock.elapsed(now) + int64(l.duration) }

// leaseClock measures the time since a consumer was created, including time when the machine was suspended. Go's monotonic
// clock stops during a suspension, so by that clock a consumer could keep working after the group has removed it.
type leaseClock struct {
	start     time.Time
	boot      func() time.Duration // reads the boot time, which includes suspensions; may be nil
	startBoot time.Duration        // the boot time when this clock was created
	suspended atomic.Int64         // total suspension since start, in ns
}

// elapsed returns the time since start, in ns.
func (c *leaseClock) elapsed(now time.Time) int64 {
	return int64(now.Sub(c.start)) + c.suspended.Load()
}

// detectSuspension updates the clock's total of the time that the machine has been suspended.
func (c *leaseClock) detectSuspension() {
	if c.boot != nil {
		c.suspended.Store(int64(c.boot() - c.startBoot - time.Since(c.start)))
	}
}

// sendFailed produces the queued retries and dead letters that may be sent now, in a transaction if ExactlyOnce is set.
// The result is the time at which to try a failing topic again, or zero.
func (p *partition) sendFailed() (next time.Time) {
	if p.c.opts.ExactlyOnce {
		return p.transact()
	}
	for _, w := range p.outbox.byTopic {
		for _, x := range w.take(p.now, math.MaxInt) {
			p.c.parts.Outlet.Send(x.outgoing(), func(err error) {
				p.box.post(func() { p.produced(w, x, err) })
			})
		}
	}
	return p.outbox.next()
}

// produced handles the result of writing a retry or dead letter. Only on success is the consumed record complete.
func (p *partition) produced(w *destination, x *failedRecord, err error) {
	switch {
	case err == nil:
		p.finish(x.task)
		p.outbox.written(w, x)
	case errors.Is(err, ErrTooLarge), errors.Is(err, ErrRejected):
		p.outbox.shrink(w, x, err, p.now)
	default:
		if errors.Is(err, ErrFatal) {
			p.c.fail(fmt.Errorf("write a failed record to %s: %w", w.topic, err))
		}
		// The error is transient or the outcome is unknown. Sending again gives at-least-once delivery.
		w.requeue(x)
		p.outbox.backOff(w, err, p.now)
	}
}

const maxTransactionRecords = 500

type transactionItem struct {
	to     *destination
	record *failedRecord
}

// transact writes failed records and commits their offsets in one transaction. It does nothing while a plain
// commit is in flight, because that commit could be stored later and overwrite the offset from the transaction.
func (p *partition) transact() (next time.Time) {
	if p.commits.inFlight || p.commits.fenced {
		return time.Time{}
	}
	var items []transactionItem
	var records []delay.Outgoing
	also := map[*task]bool{}
	for _, w := range p.outbox.byTopic {
		for _, x := range w.take(p.now, maxTransactionRecords-len(items)) {
			also[x.task] = true
			items = append(items, transactionItem{w, x})
			records = append(records, x.outgoing())
		}
	}
	if len(items) == 0 {
		return p.outbox.next()
	}
	p.collect()
	sent := p.commits.prepare(p.now, also)
	commit := p.commitFor(sent)
	p.transactions.Go(func() {
		err := p.c.parts.Transactor.Transact(p.ownerCtx, records, sent.session, commit)
		p.box.post(func() { p.transacted(items, sent, err) })
	})
	return p.outbox.next()
}

func (p *partition) transacted(items []transactionItem, sent sentCommit, err error) {
	switch {
	case err == nil:
		p.committed(sent, nil)
		for _, l := range items {
			p.produced(l.to, l.record, nil)
		}
		return
	case isCommitError(err):
		p.committed(sent, err)
	default:
		p.commits.abort(errors.Is(err, ErrUncertain))
	}
	refused := refusals(err)
	for i, l := range items {
		if why := refused[i]; why != nil {
			p.produced(l.to, l.record, why)
			continue
		}
		l.to.requeue(l.record)
		if len(refused) == 0 && !isCommitError(err) && p.ownerCtx.Err() == nil {
			p.outbox.backOff(l.to, err, p.now)
		}
	}
	if errors.Is(err, ErrFatal) {
		p.c.fail(fmt.Errorf("write failed records in a transaction: %w", err))
	}
}

// refusals returns the errors of individual records, by their index in the transaction.
func refusals(err error) map[int]error {
	first, ok := errors.AsType[*kafkaio.RecordError](err)
	if !ok {
		return nil
	}
	refused := map[int]error{first.Index: ProduceError(first.Err, false)}
	for _, r := range first.Others {
		refused[r.Index] = ProduceError(r.Err, false)
	}
	return refused
}

// isCommitError reports whether err concerns the offset commit rather than the records.
func isCommitError(err error) bool {
	return errors.Is(err, kafkaio.ErrFenced) || errors.Is(err, kafkaio.ErrGone) || errors.Is(err, kafkaio.ErrMetadataTooLarge)
}
