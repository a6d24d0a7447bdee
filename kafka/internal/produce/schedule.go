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

// failFastFor is how long records come back at once after a trouble if nobody asks.
// A lane hears of it within microseconds; this is for one that is held up.
const failFastFor = time.Second

// lingerBytes is when a batch has company enough to leave for an idle partition. At 10,000
// records a second none comes near it within the linger.
const lingerBytes = 64 << 10

// lingeringBatch is an open batch that waits for company. The batch may have left and been
// used again since; its first record then came at another time.
type lingeringBatch struct {
	batch *batch
	first time.Time
}

// markDirty notes that a partition has got records.
func (l *eventLoop) markDirty(p *partitionState) {
	if !p.dirty {
		p.dirty = true
		l.dirty = append(l.dirty, p)
	}
}

// schedule lets the partition's next batch leave, or notes what keeps it.
func (l *eventLoop) schedule(p *partitionState, now time.Time) {
	// Also if the partition is listed already: with these at its head it would find nothing
	// to send when its turn comes, and nobody would look at it again.
	l.completeRejected(p)
	if p.ready {
		return
	}
	inFlight := p.inFlight() > 0
	if !inFlight && now.Sub(p.establishedAt) > establishedFor {
		p.established = false
	}
	b := p.nextBatch()
	switch {
	case b == nil:
		delete(l.blocked, p)
		l.coalesce(p)
	case b == p.open && l.shouldLinger(b, now):
		if !b.lingering {
			b.lingering = true
			l.lingering = append(l.lingering, lingeringBatch{b, b.first})
		}
	default:
		if class, err := l.blockedBy(p, b, now); err != nil {
			if !inFlight { // else the answer will tell
				l.block(p, err, class, now)
			}
			return
		}
		delete(l.blocked, p)
		if p.failure.count == 0 {
			p.failure = failure{} // what hindered it has passed
		}
		p.readyAt = now
		p.node.enqueue(p)
	}
}

// completeRejected ends the records that are refused already, in their place.
func (l *eventLoop) completeRejected(p *partitionState) {
	for len(p.window) == 0 && len(p.queue) > 0 && p.queue[0].rejected != nil {
		b := p.pop()
		l.complete(b, b.rejected, false)
	}
}

// shouldLinger says whether an open batch should wait for company. One that has plenty need not:
// so the first records of a burst leave at once, and those behind them make larger
// batches while the first are answered.
func (l *eventLoop) shouldLinger(b *batch, now time.Time) bool {
	return !l.closing && b.bytes < lingerBytes && now.Sub(b.first) < l.opts.Linger
}

// coalesce notes that an open batch waits for what is under way.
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

// openUntil is when the open batch leaves although others are under way.
func (p *partitionState) openUntil(o *Options) time.Time {
	until := p.sentAt.Add(maxCoalesce)
	if t := p.open.first.Add(o.Linger); t.After(until) {
		return t
	}
	return until
}

// endCoalescing lets the open batches leave that have waited too long.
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

// endLingering lets those leave that had no company in time.
func (l *eventLoop) endLingering(now time.Time) {
	n := 0
	for _, w := range l.lingering {
		current := w.batch.lingering && w.batch.first.Equal(w.first)
		if current && l.shouldLinger(w.batch, now) {
			break
		}
		n++
		if current {
			w.batch.lingering = false
			l.schedule(w.batch.part, now)
		}
	}
	l.lingering = slices.Delete(l.lingering, 0, n)
}

// blockedBy says why the batch cannot be handed to a connection.
func (l *eventLoop) blockedBy(p *partitionState, b *batch, now time.Time) (forward.Class, error) {
	switch {
	case p.node == nil && p.topic.absent.err != nil:
		return forward.UnknownTopic, p.topic.absent.err.Err
	case p.node == nil:
		return forward.Transient, connection.ErrNoLeader
	case now.Before(p.failure.retryAt):
		return p.failure.class, p.failure.err
	case l.transaction != nil && p.addedIn != l.transaction.number:
		l.transaction.want(p)
		return forward.Transient, errNotInTxn
	case !b.sequenced && p.id.generation == 0 && l.identity.generation == 0:
		return l.identityError()
	}
	return 0, nil
}

// block notes that a partition has something to send and cannot.
func (l *eventLoop) block(p *partitionState, err error, class forward.Class, now time.Time) {
	l.blocked[p] = struct{}{}
	p.failure.record(err, class, now)
	if p.node == nil {
		l.refreshMetadata(p.topic, now)
	}
}

// record keeps when the trouble began and what it is now.
func (t *failure) record(err error, class forward.Class, now time.Time) {
	if t.since.IsZero() {
		t.since = now
	}
	t.err, t.class = err, class
}

// retryAfter is the wait after so many failures in a row.
func retryAfter(failed int) time.Duration {
	return min(minBackoff<<min(failed, 10), maxBackoff)
}

// scan looks after what is hindered: retries what is due, gives back what has been
// hindered for too long.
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

// expireUnconnected gives back what has waited too long for a connection, if none can be had since
// from. What waits because there is much to send is in no trouble.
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

// expireBlocked gives everything back that a partition holds, if it has been hindered for
// longer than our patience.
func (l *eventLoop) expireBlocked(p *partitionState, now time.Time) bool {
	if p.failure.since.IsZero() || now.Sub(p.failure.since) < l.opts.Patience {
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

// warnInDoubt tells once that a partition waits for a definite answer.
func (l *eventLoop) warnInDoubt(p *partitionState) {
	if b := p.oldest(); b != nil && !p.failure.logged {
		p.failure.logged = true
		l.log.Warn("records may or may not have been written, and are sent until the broker says which",
			zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", len(b.records)), zap.Error(p.failure.err))
	}
}

// allUnwritten says that a partition has something to send and that none of it can be in a
// log. What follows something that is in no log is in none either.
func (p *partitionState) allUnwritten() bool {
	b := p.oldest()
	isWritten := func(b *batch) bool { return b.written }
	return b != nil && !p.awaitsResponse() && !slices.ContainsFunc(p.window, isWritten) && (b.unwritten() || p.gone)
}

// failAll returns all that a partition holds, in order, and its sequence numbers.
// Nothing may be in flight.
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

// failUnsent returns what was never sent and waits behind records that may be in the
// log. Only those have to wait for a definite answer; the others would fill the room that
// all partitions of the topic share.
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

// startFailFast notes that records are on their way back: what follows them comes back as well.
func (l *eventLoop) startFailFast(p *partitionState, n int, err *forward.Error, now time.Time) {
	p.failFast = failFast{err: err, until: now.Add(failFastFor)}
	if n > 0 {
		l.metrics.returned.Add(float64(n))
		l.log.Info("records given back", zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", n), zap.Error(err.Err))
	}
}

// partitionError says what was being done.
func partitionError(p *partitionState, class forward.Class, err error) *forward.Error {
	return &forward.Error{
		Class: class, Err: fmt.Errorf("produce to %s/%d: %w", p.topic.name, p.index, err),
		Part: delay.Part{Index: p.index, Of: int32(p.topic.count)},
	}
}
