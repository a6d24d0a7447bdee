package produce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// failFastFor is how long a failed topic or partition rejects new records, unless Producer.Resolve ends that earlier. It gives
// the caller time to notice the failure and stop sending, which normally takes only microseconds.
const failFastFor = time.Second

// partitionScheduler decides when each partition's next batch may be sent, and applies the broker's
// response to it (response.go). It owns the lists of partitions that are waiting.
type partitionScheduler struct {
	*loopEnv
	sequencer *sequencer
	acks      *acknowledger

	dirty        []*partitionState            // partitions with new records that are not scheduled for sending yet
	coalescing   []*partitionState            // partitions that collect records while they wait for an earlier batch's response
	nextCoalesce time.Time                    // the earliest time at which a partition in coalescing must send, even without the response
	blocked      map[*partitionState]struct{} // partitions that have a batch but cannot send it
	nextScan     time.Time                    // when the blocked partitions are retried next
}

func (ps *partitionScheduler) scheduleDirty(now time.Time) {
	for _, p := range ps.dirty {
		p.dirty = false
		ps.schedule(p, now)
	}
	ps.dirty = ps.dirty[:0]
}

func (ps *partitionScheduler) retryBlocked(now time.Time) {
	ps.nextScan = now.Add(scanEvery)
	for p := range ps.blocked {
		ps.abandonOversized(p, now)
		if !ps.expireBlocked(p, now) {
			ps.schedule(p, now)
		}
	}
}

// scanSoon makes the event loop retry the blocked partitions in its current iteration.
func (ps *partitionScheduler) scanSoon(now time.Time) { ps.nextScan = now }

func (ps *partitionScheduler) resumeUnsequenced(now time.Time) {
	for p := range ps.blocked {
		if p.id.generation == 0 {
			ps.schedule(p, now)
		}
	}
}

func (ps *partitionScheduler) markDirty(p *partitionState) {
	if !p.dirty {
		p.dirty = true
		ps.dirty = append(ps.dirty, p)
	}
}

// schedule adds a partition to its leader's list of partitions that are ready to send, or records why the partition is blocked.
func (ps *partitionScheduler) schedule(p *partitionState, now time.Time) {
	// Fail the batches that are known to be rejected, even if the partition is already marked ready. They are never sent, so
	// they would otherwise block the queue forever.
	ps.completeRejected(p)
	if p.ready {
		ps.limitLinger(p) // The partition's batch may have grown too large to wait for more records.
		return
	}
	inFlight := p.inFlight() > 0
	if !inFlight && now.Sub(p.establishedAt) > establishedFor {
		p.established = false
	}
	b := p.nextBatch()
	if b == nil {
		delete(ps.blocked, p)
		ps.coalesce(p)
		return
	}
	if p.needsFence && !ps.sequencer.inDoubt() {
		ps.sequencer.fence(p, now)
	}
	if class, err := ps.blockedBy(p, b, now); err != nil {
		if !inFlight { // If a batch is in flight, its response will schedule the partition again.
			ps.block(p, err, class, now)
		}
		return
	}
	delete(ps.blocked, p)
	if p.failure.count == 0 {
		p.failure = failure{} // The partition is no longer blocked.
	}
	p.readyAt = now
	p.node.enqueue(p)
	ps.limitLinger(p)
}

// completeRejected fails the batches at the head of the queue that are already known to be rejected, without sending them.
func (ps *partitionScheduler) completeRejected(p *partitionState) {
	for len(p.window) == 0 && len(p.queue) > 0 && p.queue[0].rejected != nil {
		b := p.pop()
		ps.acks.complete(b, b.rejected, false)
	}
}

// coalesce lets the partition's newest batch collect more records while earlier batches are in flight.
func (ps *partitionScheduler) coalesce(p *partitionState) {
	room := len(p.queue) == 0 && len(p.window) < maxWindow
	if p.coalescing || p.open == nil || !room || p.deferred != nil || !p.mayPipeline() {
		return
	}
	p.coalescing = true
	ps.coalescing = append(ps.coalescing, p)
	if at := p.openUntil(&ps.opts); len(ps.coalescing) == 1 || at.Before(ps.nextCoalesce) {
		ps.nextCoalesce = at
	}
}

// openUntil returns when the batch that is collecting records must be sent, even if the previous batch is still unanswered.
func (p *partitionState) openUntil(o *Options) time.Time {
	until := p.sentAt.Add(maxCoalesce)
	if t := p.open.first.Add(o.Linger); t.After(until) {
		return t
	}
	return until
}

func (ps *partitionScheduler) endCoalescing(now time.Time) {
	if len(ps.coalescing) == 0 || now.Before(ps.nextCoalesce) {
		return
	}
	listed := ps.coalescing
	ps.coalescing = nil
	for _, p := range listed {
		p.coalescing = false
		if p.open == nil || p.inFlight() == 0 {
			continue
		}
		p.overdue = !now.Before(p.openUntil(&ps.opts))
		ps.schedule(p, now)
	}
}

func (ps *partitionScheduler) blockedBy(p *partitionState, b *batch, now time.Time) (kafkaio.Class, error) {
	switch {
	case p.node == nil && p.topic.absent.err != nil:
		return kafkaio.UnknownTopic, p.topic.absent.err.Err
	case p.node == nil:
		return kafkaio.Transient, cmp.Or(p.unwritable, connection.ErrNoLeader)
	case p.needsFence:
		return kafkaio.Transient, errAwaitsEpoch
	case now.Before(p.failure.retryAt):
		return p.failure.class, p.failure.err
	case ps.transaction != nil && p.addedIn != ps.transaction.number:
		return kafkaio.Transient, ps.transaction.admit(p, now)
	case !b.sequenced && p.id.generation == 0 && ps.sequencer.identity.generation == 0:
		return ps.sequencer.identityError()
	}
	return 0, nil
}

func (ps *partitionScheduler) block(p *partitionState, err error, class kafkaio.Class, now time.Time) {
	ps.blocked[p] = struct{}{}
	p.failure.record(err, class, now)
	if p.node == nil {
		ps.refreshMetadata(p.topic, now)
	}
}

func (t *failure) record(err error, class kafkaio.Class, now time.Time) {
	if t.since.IsZero() {
		t.since = now
	}
	t.err = err
	t.class = class
}

func retryAfter(failed int) time.Duration {
	return wait.Backoff(minBackoff, maxBackoff, failed)
}

// expireUnconnected fails the records of partitions that have waited too long for a connection to open.
// from is when that wait began, or zero if no partition is waiting. Waiting for an open but busy connection is not a failure.
func (ps *partitionScheduler) expireUnconnected(n *node, waiting []*partitionState, from, now time.Time) {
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
		case now.Sub(since) < ps.opts.Patience:
		case p.allUnwritten():
			ps.failAll(p, partitionError(p, kafkaio.Transient, err), now)
		default:
			ps.failUnsent(p, partitionError(p, kafkaio.Transient, err), now)
		}
	}
}

// expireBlocked fails the unwritten batches of a partition that was blocked too long, and reports whether no batch is left.
func (ps *partitionScheduler) expireBlocked(p *partitionState, now time.Time) bool {
	if p.failure.since.IsZero() || now.Sub(p.failure.since) < ps.blockTimeout(p) {
		return false
	}
	if !p.allUnwritten() {
		ps.warnInDoubt(p)
		ps.failUnsent(p, partitionError(p, p.failure.class, p.failure.err), now)
		return false
	}
	ps.failAll(p, partitionError(p, p.failure.class, p.failure.err), now)
	return true
}

func (ps *partitionScheduler) warnInDoubt(p *partitionState) {
	if b := p.oldest(); b != nil && !p.failure.logged {
		p.failure.logged = true
		ps.log.Warn("produce outcome unknown: retrying the batch until the broker accepts or rejects it",
			zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", len(b.records)), zap.Error(p.failure.err), sizeHint(b))
	}
}

// allUnwritten reports whether the partition has batches and all of them are certainly not in the log.
// Brokers accept batches only in sequence, so if the oldest was not written, no later one was.
func (p *partitionState) allUnwritten() bool {
	b := p.oldest()
	isWritten := func(b *batch) bool { return b.written }
	return b != nil && !p.awaitsResponse() && !slices.ContainsFunc(p.window, isWritten) && (b.unwritten() || p.gone)
}

// failAll fails a partition's batches in order and rewinds its sequence. Nothing may be in flight.
func (ps *partitionScheduler) failAll(p *partitionState, err *kafkaio.Error, now time.Time) {
	n := 0
	ps.sequencer.rewindSequence(p)
	for b := p.pop(); b != nil; b = p.pop() {
		n += len(b.records)
		if b.rejected != nil {
			ps.acks.complete(b, b.rejected, false)
		} else {
			ps.acks.complete(b, err, false)
		}
	}
	ps.clearFailure(p)
	ps.startFailFast(p, n, err, now)
}

// dropBatches reports all of a partition's batches at once, even those in flight. It leaves a gap in the sequence numbers.
func (ps *partitionScheduler) dropBatches(p *partitionState, unwritten, uncertain *kafkaio.Error) {
	for b := p.pop(); b != nil; b = p.pop() {
		switch {
		case b.written:
			ps.acks.complete(b, nil, false)
		case b.rejected != nil:
			ps.acks.complete(b, b.rejected, false)
		case b.unwritten():
			ps.acks.complete(b, unwritten, false)
		default:
			ps.acks.complete(b, uncertain, true)
		}
	}
	ps.clearFailure(p)
}

// clearFailure forgets why a partition could not send, once the batches concerned are gone.
func (ps *partitionScheduler) clearFailure(p *partitionState) {
	delete(ps.blocked, p)
	p.ready = false
	p.deferred = nil
	p.failure = failure{}
}

// failUnsent fails a partition's batches that were never sent, and that wait behind a batch whose outcome is unknown. If they
// kept waiting, they would use up the forwarder's in-flight limit for the topic, and so block the topic's other partitions.
func (ps *partitionScheduler) failUnsent(p *partitionState, err *kafkaio.Error, now time.Time) {
	if ps.transaction != nil {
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
		ps.acks.complete(b, cmp.Or(b.rejected, err), false)
	}
	p.queue = slices.Delete(p.queue, from, len(p.queue))
	if n > 0 {
		ps.startFailFast(p, n, err, now)
	}
}

// startFailFast makes the partition reject new records, and logs that n records have failed.
func (ps *partitionScheduler) startFailFast(p *partitionState, n int, err *kafkaio.Error, now time.Time) {
	p.failFast = ps.failFastAfter(err, now)
	if n > 0 {
		ps.metrics.returned.Add(float64(n))
		ps.log.Info("produce failed: records were not written", zap.String("topic", p.topic.name), zap.Int32("partition", p.index),
			zap.Int("records", n), zap.Error(err.Err))
	}
}

func partitionError(p *partitionState, class kafkaio.Class, err error) *kafkaio.Error {
	return &kafkaio.Error{
		Class: class, Err: fmt.Errorf("produce to %s/%d: %w", p.topic.name, p.index, err),
		Part: delay.Part{Index: p.index, Of: int32(p.topic.count)},
	}
}

// awaitIdentity keeps partitions from sending until there is a producer id. Their batches would otherwise carry id 0, which may
// belong to another producer, so a broker could drop them as duplicates and still acknowledge them.
func (ps *partitionScheduler) awaitIdentity(n *node, now time.Time) {
	for _, p := range slices.Concat(n.ready, n.slowReady) {
		if p.ready && p.node == n && p.id.generation == 0 {
			p.ready = false
			ps.schedule(p, now)
		}
	}
}

// resumePartition makes a failed partition accept records again. Batches that are still being retried skip their backoff, and
// their retry timeout starts over.
func (ps *partitionScheduler) resumePartition(p *partitionState, now time.Time) {
	p.failFast.err = nil
	if !p.failure.since.IsZero() {
		p.failure.since = now
		p.failure.retryAt = time.Time{}
		ps.schedule(p, now)
	}
}

// setLeader changes a partition's leader. Batches in flight are resent at once, because the old leader may
// never respond.
func (ps *partitionScheduler) setLeader(p *partitionState, n *node, now time.Time) {
	if p.node == n {
		return
	}
	p.node = n
	p.ready = false
	p.established = false
	p.skipped = 0
	p.failure.retryAt = time.Time{}
	if n != nil {
		p.resendAll()
	}
	ps.schedule(p, now)
}

func (ps *partitionScheduler) appendRecord(p *partitionState, r *delay.Outgoing, size int, ms int64, now time.Time) {
	impossible := size > int(sarama.MaxRequestSize)-requestOverhead
	if impossible || p.full(size, &ps.opts) {
		p.closeBatch()
	} else if ps.transaction != nil {
		ps.transaction.limitFirstBatch(p, size)
	}
	if p.open == nil {
		p.open = newBatch(p, now)
		ps.acks.bytes += batchOverhead
	}
	p.open.add(r, size, ms)
	ps.acks.bytes += size
	if ps.synchronous && size > largeBytes {
		p.open.large.size = size // It is above the limit of a batch, and therefore alone.
	}
	if impossible {
		p.open.rejected = partitionError(p, kafkaio.TooLarge,
			fmt.Errorf("a record of %d bytes does not fit into a request: %w", size, sarama.ErrMessageSizeTooLarge))
		p.closeBatch()
	}
}

// unwritableTimeout is how long an exactly-once transaction (see Pool) waits for an unwritable partition to recover. That is
// enough for a few metadata refreshes. It is short, because the transaction's records for all other targets wait too.
const unwritableTimeout = 500 * time.Millisecond

// blockTimeout returns how long a partition may be blocked before its records fail.
func (ps *partitionScheduler) blockTimeout(p *partitionState) time.Duration {
	if x := ps.transaction; x != nil && x.pooled && (p.node == nil || p.node.unreachable) {
		return min(unwritableTimeout, ps.opts.Patience)
	}
	return ps.opts.Patience
}
