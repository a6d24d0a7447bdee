package produce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// failFastFor covers a delayed lane. Normally the lane sees a failure within microseconds.
const failFastFor = time.Second

func (l *eventLoop) markDirty(p *partitionState) {
	if !p.dirty {
		p.dirty = true
		l.dirty = append(l.dirty, p)
	}
}

// schedule puts a partition on its leader's ready list, or records what it waits for.
func (l *eventLoop) schedule(p *partitionState, now time.Time) {
	// Even if ready: with a rejected batch at its head, it would leave the list and never return.
	l.completeRejected(p)
	if p.ready {
		l.limitLinger(p) // its batch may have grown
		return
	}
	inFlight := p.inFlight() > 0
	if !inFlight && now.Sub(p.establishedAt) > establishedFor {
		p.established = false
	}
	b := p.nextBatch()
	if b == nil {
		delete(l.blocked, p)
		l.coalesce(p)
		return
	}
	if class, err := l.blockedBy(p, b, now); err != nil {
		if !inFlight { // otherwise the response reschedules it
			l.block(p, err, class, now)
		}
		return
	}
	delete(l.blocked, p)
	if p.failure.count == 0 {
		p.failure = failure{} // no longer blocked
	}
	p.readyAt = now
	p.node.enqueue(p)
	l.limitLinger(p)
}

// completeRejected fails the rejected batches at the head of the queue.
func (l *eventLoop) completeRejected(p *partitionState) {
	for len(p.window) == 0 && len(p.queue) > 0 && p.queue[0].rejected != nil {
		b := p.pop()
		l.complete(b, b.rejected, false)
	}
}

// coalesce lets the open batch grow while earlier ones are in flight.
func (l *eventLoop) coalesce(p *partitionState) {
	room := len(p.queue) == 0 && len(p.window) < maxWindow
	if p.coalescing || p.open == nil || !room || p.deferred != nil || !p.mayPipeline() {
		return
	}
	p.coalescing = true
	l.coalescing = append(l.coalescing, p)
	if at := p.openUntil(&l.opts); len(l.coalescing) == 1 || at.Before(l.nextCoalesce) {
		l.nextCoalesce = at
	}
}

// openUntil is when coalescing ends.
func (p *partitionState) openUntil(o *Options) time.Time {
	until := p.sentAt.Add(maxCoalesce)
	if t := p.open.first.Add(o.Linger); t.After(until) {
		return t
	}
	return until
}

func (l *eventLoop) endCoalescing(now time.Time) {
	if len(l.coalescing) == 0 || now.Before(l.nextCoalesce) {
		return
	}
	listed := l.coalescing
	l.coalescing = nil
	for _, p := range listed {
		p.coalescing = false
		if p.open == nil || p.inFlight() == 0 {
			continue
		}
		p.overdue = !now.Before(p.openUntil(&l.opts))
		l.schedule(p, now)
	}
}

// blockedBy returns why the batch cannot be sent now.
func (l *eventLoop) blockedBy(p *partitionState, b *batch, now time.Time) (forward.Class, error) {
	switch {
	case p.node == nil && p.topic.absent.err != nil:
		return forward.UnknownTopic, p.topic.absent.err.Err
	case p.node == nil:
		return forward.Transient, cmp.Or(p.unwritable, connection.ErrNoLeader)
	case now.Before(p.failure.retryAt):
		return p.failure.class, p.failure.err
	case l.transaction != nil && p.addedIn != l.transaction.number:
		return forward.Transient, l.admit(p, now)
	case !b.sequenced && p.id.generation == 0 && l.identity.generation == 0:
		return l.identityError()
	}
	return 0, nil
}

func (l *eventLoop) block(p *partitionState, err error, class forward.Class, now time.Time) {
	l.blocked[p] = struct{}{}
	p.failure.record(err, class, now)
	if p.node == nil {
		l.refreshMetadata(p.topic, now)
	}
}

func (t *failure) record(err error, class forward.Class, now time.Time) {
	if t.since.IsZero() {
		t.since = now
	}
	t.err, t.class = err, class
}

func retryAfter(failed int) time.Duration {
	return min(minBackoff<<min(failed, 10), maxBackoff)
}

// scan retries blocked partitions and topics, and fails those blocked for longer than Patience.
func (l *eventLoop) scan(now time.Time) {
	l.nextScan = now.Add(scanEvery)
	for p := range l.blocked {
		if !l.expireBlocked(p, now) {
			l.schedule(p, now)
		}
	}
	for _, n := range l.nodes {
		l.expireUnconnected(n, n.ready, n.downSince, now)
		l.expireUnconnected(n, n.slowReady, n.slowDownSince, now)
	}
	for t := range l.waiting {
		l.scanTopic(t, now)
	}
}

// expireUnconnected times out partitions whose broker has had no connection since from. Waiting for a
// busy connection is not a failure.
func (l *eventLoop) expireUnconnected(n *node, waiting []*partitionState, from, now time.Time) {
	if from.IsZero() {
		return
	}
	err := cmp.Or(n.dialErr, errNotConnected)
	for _, p := range slices.Clone(waiting) {
		if !p.ready || p.node != n || !p.busy() {
			continue
		}
		since := p.readyAt
		if from.After(since) {
			since = from
		}
		if t := p.failure.since; !t.IsZero() && t.Before(since) {
			since = t
		}
		switch {
		case now.Sub(since) < l.opts.Patience:
		case p.allUnwritten():
			l.failAll(p, partitionError(p, forward.Transient, err), now)
		default:
			l.failUnsent(p, partitionError(p, forward.Transient, err), now)
		}
	}
}

// expireBlocked times out a blocked partition, and reports whether all its batches failed.
func (l *eventLoop) expireBlocked(p *partitionState, now time.Time) bool {
	if p.failure.since.IsZero() || now.Sub(p.failure.since) < l.patience(p) {
		return false
	}
	if !p.allUnwritten() {
		l.warnInDoubt(p)
		l.failUnsent(p, partitionError(p, p.failure.class, p.failure.err), now)
		return false
	}
	l.failAll(p, partitionError(p, p.failure.class, p.failure.err), now)
	return true
}

func (l *eventLoop) warnInDoubt(p *partitionState) {
	if b := p.oldest(); b != nil && !p.failure.logged {
		p.failure.logged = true
		l.log.Warn("produce outcome unknown: retrying the batch until the broker accepts or rejects it",
			zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", len(b.records)), zap.Error(p.failure.err))
	}
}

// allUnwritten reports whether there are batches and none can be in the log. If the head is unwritten,
// so are its successors.
func (p *partitionState) allUnwritten() bool {
	b := p.oldest()
	isWritten := func(b *batch) bool { return b.written }
	return b != nil && !p.awaitsResponse() && !slices.ContainsFunc(p.window, isWritten) && (b.unwritten() || p.gone)
}

// failAll fails a partition's batches in order and rewinds its sequence. Nothing may be in flight.
func (l *eventLoop) failAll(p *partitionState, err *forward.Error, now time.Time) {
	n := 0
	l.rewindSequence(p)
	for b := p.pop(); b != nil; b = p.pop() {
		n += len(b.records)
		if b.rejected != nil {
			l.complete(b, b.rejected, false)
		} else {
			l.complete(b, err, false)
		}
	}
	delete(l.blocked, p)
	p.ready = false
	p.failure = failure{}
	l.startFailFast(p, n, err, now)
}

// failUnsent fails the never-sent batches behind ambiguous ones. They would otherwise fill the lane's
// capacity, which all partitions of the topic share.
func (l *eventLoop) failUnsent(p *partitionState, err *forward.Error, now time.Time) {
	if l.transaction != nil {
		return
	}
	p.closeBatch()
	from := len(p.queue)
	for from > 0 && p.queue[from-1].tries == 0 {
		from--
	}
	n := 0
	for _, b := range p.queue[from:] {
		n += len(b.records)
		l.complete(b, cmp.Or(b.rejected, err), false)
	}
	p.queue = slices.Delete(p.queue, from, len(p.queue))
	if n > 0 {
		l.startFailFast(p, n, err, now)
	}
}

// startFailFast follows the failure of n records.
func (l *eventLoop) startFailFast(p *partitionState, n int, err *forward.Error, now time.Time) {
	p.failFast = failFast{err: err, until: now.Add(failFastFor)}
	if n > 0 {
		l.metrics.returned.Add(float64(n))
		l.log.Info("produce failed: records were not written", zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", n), zap.Error(err.Err))
	}
}

func partitionError(p *partitionState, class forward.Class, err error) *forward.Error {
	return &forward.Error{
		Class: class, Err: fmt.Errorf("produce to %s/%d: %w", p.topic.name, p.index, err),
		Part: delay.Part{Index: p.index, Of: int32(p.topic.count)},
	}
}
