package produce

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

var (
	// ErrClosed is the error of records that are produced after Close.
	ErrClosed         = errors.New("the producer is closed")
	errNoIdentity     = errors.New("no producer id yet")
	errNotConnected   = errors.New("no connection to the leader yet")
	errNotInTxn       = errors.New("the partition is not in the transaction yet")
	errUnacknowledged = errors.New("not acknowledged when the producer was closed")
)

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = time.Second
	// readMargin is added to a read timeout, so that the broker's own timeout response arrives first.
	readMargin   = 2 * time.Second
	scanEvery    = 20 * time.Millisecond
	cleanupEvery = time.Second
	// turnRecords is how many queued records the event loop processes before it pauses to send batches and acknowledgements.
	turnRecords = 4096
)

// eventLoop runs the producer. One goroutine owns it and all its parts, and never waits for a broker.
type eventLoop struct {
	*loopEnv
	topics     *topicTable
	brokers    *brokerTable
	partitions *partitionScheduler
	sequencer  *sequencer
	acks       *acknowledger

	nextCleanup time.Time
	closing     bool
	abandoned   int // records that were still pending when Close timed out
	finished    bool
	ended       chan struct{} // closed after the last acknowledgement
}

func newEventLoop(o Options, sink kafkaio.Sink, log *zap.Logger, m *metrics) *eventLoop {
	env := newLoopEnv(o, sink, log, m)
	byName := make(map[string]*topicState)
	l := &eventLoop{loopEnv: env, ended: make(chan struct{})}
	l.acks = &acknowledger{loopEnv: env, sink: sink}
	l.sequencer = &sequencer{loopEnv: env, acks: l.acks, topics: byName}
	l.partitions = &partitionScheduler{loopEnv: env, acks: l.acks, sequencer: l.sequencer, blocked: make(map[*partitionState]struct{})}
	l.sequencer.onIdentity = l.partitions.resumeUnsequenced
	l.brokers = &brokerTable{loopEnv: env, partitions: l.partitions, sequencer: l.sequencer, nodes: make(map[int32]*node)}
	l.brokers.writer = newRequestWriter(env, l.brokers)
	l.topics = &topicTable{
		loopEnv: env, brokers: l.brokers, partitions: l.partitions, sequencer: l.sequencer, acks: l.acks,
		byName: byName, waiting: make(map[*topicState]struct{}),
	}
	env.metadata = newMetadataFetcher(env.handle, func(v metadataUpdate) {
		env.inbox.post(func(now time.Time) { l.topics.handleMetadata(v, now) })
	})
	return l
}

func (l *eventLoop) start() {
	if l.transaction == nil {
		l.sequencer.requestIdentity()
	}
	l.wg.Go(func() { l.metadata.run(l.ctx) })
	l.wg.Go(l.run)
}

// run is the event loop. It returns when Close has begun and every record is acknowledged.
func (l *eventLoop) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !l.finished {
		select {
		case <-l.inbox.wake:
			l.inbox.gather()
		case <-timer.C:
		}
		l.turn()
		timer.Reset(l.untilNext(time.Now()))
	}
	l.shutdown()
}

func (l *eventLoop) turn() {
	now := time.Now()
	items, records := l.inbox.take()
	since := 0
	for _, item := range items {
		if item.do != nil {
			item.do(now)
			continue
		}
		for left := records[:item.n]; len(left) > 0; {
			part := left[:min(len(left), turnRecords-since)]
			left = left[len(part):]
			l.accept(item.topic, part, item.ms, now)
			since += len(part)
			if since == turnRecords {
				l.flush(now)
				since = 0
				now = time.Now()
			}
		}
		records = records[item.n:]
	}
	l.inbox.recycle(items)
	l.brokers.retireOverdue(now) // Do this after the inbox is processed: a response that seems overdue may have been in it.
	if l.closing && l.synchronous {
		l.topics.dropDeleted(now)
	}
	l.flush(now)
	l.finished = l.closing && l.acks.pending == 0
}

func (l *eventLoop) flush(now time.Time) {
	l.partitions.scheduleDirty(now)
	l.partitions.endCoalescing(now)
	if !now.Before(l.partitions.nextScan) {
		l.scan(now)
	}
	if l.transaction != nil {
		l.transaction.flush()
	}
	l.brokers.dispatchAll(!l.closing, now)
	if !now.Before(l.nextCleanup) {
		l.cleanup(now)
	}
	l.acks.reportBytes(l.acks.bytes)
	l.acks.flush()
}

func (l *eventLoop) untilNext(now time.Time) time.Duration {
	next := l.nextCleanup
	sooner := func(t time.Time) {
		if t.Before(next) {
			next = t
		}
	}
	if len(l.partitions.coalescing) > 0 {
		sooner(l.partitions.nextCoalesce)
	}
	if len(l.partitions.blocked) > 0 || len(l.topics.waiting) > 0 {
		sooner(l.partitions.nextScan)
	}
	for _, n := range l.brokers.nodes {
		if t, ok := n.nextCheck(&l.opts); ok {
			sooner(t)
		}
		if n.lingering {
			sooner(n.lingerUntil)
		}
		if n.waiting() {
			sooner(l.partitions.nextScan)
		}
	}
	return max(next.Sub(now), 0)
}

// beginClose makes the producer reject new records, and send the pending ones without waiting for Options.Linger.
func (l *eventLoop) beginClose(time.Time) { l.closing = true }

// abandon is called when Close times out. It reports every remaining record at once, as failed unless it is known to be
// written.
func (l *eventLoop) abandon(now time.Time) {
	l.closing = true
	l.abandoned = l.acks.pending
	refused := &kafkaio.Error{Class: kafkaio.Transient, Err: l.withQuota(ErrClosed, now)}
	unanswered := &kafkaio.Error{Class: kafkaio.Transient, Err: l.withQuota(errUnacknowledged, now)}
	for _, t := range l.topics.byName {
		l.acks.failUnassigned(t, refused)
		for _, p := range t.parts {
			l.partitions.dropBatches(p, refused, unanswered)
		}
	}
}

func (l *eventLoop) shutdown() {
	l.inbox.close()
	l.acks.flush()
	l.brokers.closeAll()
	l.acks.reportBytes(0)
	l.stop()
	close(l.ended)
}

func (l *eventLoop) accept(name string, records []delay.Outgoing, ms int64, now time.Time) {
	l.acks.pending += len(records)
	if l.closing {
		l.acks.ack(records, &kafkaio.Error{Class: kafkaio.Transient, Err: ErrClosed}, false)
		return
	}
	l.topics.add(name, records, ms, now)
}

// preconnect opens connections to a topic's leaders, so that its first records need not wait for them.
func (l *eventLoop) preconnect(name string, now time.Time) {
	t := l.topics.byName[name]
	if t == nil || l.closing {
		return
	}
	for _, p := range t.parts {
		if n := p.node; n != nil {
			l.brokers.connectShared(n, now)
		}
	}
}

// scan retries the partitions and topics that cannot send, and fails their records after the retry timeout (Options.Patience).
func (l *eventLoop) scan(now time.Time) {
	l.partitions.retryBlocked(now)
	for _, n := range l.brokers.nodes {
		l.partitions.expireUnconnected(n, n.ready, n.downSince, now)
		l.partitions.expireUnconnected(n, n.slowReady, n.slowDownSince, now)
	}
	for t := range l.topics.waiting {
		l.topics.scanTopic(t, now)
	}
}

func (l *eventLoop) cleanup(now time.Time) {
	l.nextCleanup = now.Add(cleanupEvery)
	l.topics.publishThrottled(now)
	l.topics.cleanup(now)
	l.brokers.cleanup(now)
}
