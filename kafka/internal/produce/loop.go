package produce

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

var (
	// ErrClosed fails records that arrive after Close.
	ErrClosed         = errors.New("the producer is closed")
	errNoIdentity     = errors.New("no producer id yet")
	errNotConnected   = errors.New("no connection to the leader yet")
	errNotInTxn       = errors.New("the partition is not in the transaction yet")
	errUnacknowledged = errors.New("not acknowledged when the producer was closed")
)

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = time.Second
	// readMargin lets the broker's own timeout response arrive before the read times out.
	readMargin   = 2 * time.Second
	scanEvery    = 20 * time.Millisecond
	cleanupEvery = time.Second
	// turnRecords is how many records the loop accepts between flushes.
	turnRecords = 4096
)

// eventLoop owns all producer state. Its goroutine never waits for a broker.
type eventLoop struct {
	opts      Options
	config    *sarama.Config
	codec     sarama.CompressionCodec
	handshake time.Duration // for connecting
	sink      forward.Sink
	onWritten func(*batch) // optional; runs before the acknowledgement
	log       *zap.Logger
	metrics   *metrics
	inbox     *inbox
	metadata  *metadataFetcher

	throttling      *connection.Throttling
	throttledTopics atomic.Pointer[map[string]bool] // published for Producer.Throttled

	ctx   context.Context //nolint:containedctx // for background requests; stop cancels it
	stop  context.CancelFunc
	wg    sync.WaitGroup
	ended chan struct{} // closed after the last acknowledgement

	topics map[string]*topicState
	nodes  map[int32]*node

	identity          identity
	generation        uint64 // of the latest identity
	identityRequested bool
	identityErr       error
	transaction       *loopTxn // nil unless transactional

	dirty      []*partitionState // got records since the last dispatch
	coalescing []*partitionState // whose open batch waits for a response
	blocked    map[*partitionState]struct{}
	waiting    map[*topicState]struct{} // for metadata
	// nextCoalesce is the earliest deadline in coalescing.
	nextCoalesce time.Time
	nextScan     time.Time
	nextCleanup  time.Time

	acks      []forward.Ack
	pending   int // records taken and not acknowledged
	bytes     int // of the pending records that are in batches
	reported  int // bytes in the gauge
	closing   bool
	abandoned int
	finished  bool
}

func newEventLoop(o Options, sink forward.Sink, log *zap.Logger, m *metrics) *eventLoop {
	config := o.Config("produce")
	config.Net.MaxOpenRequests = maxInFlight
	config.Net.ReadTimeout = o.RequestTimeout + min(readMargin, o.RequestTimeout)
	config.Net.WriteTimeout = config.Net.ReadTimeout
	l := &eventLoop{
		opts: o, config: config, codec: codecs[o.Compression], sink: sink, log: log, metrics: m,
		handshake: min(connection.DialTimeout, config.Net.ReadTimeout*4/5),
		inbox:     newInbox(sink),
		ended:     make(chan struct{}),
		topics:    make(map[string]*topicState),
		nodes:     make(map[int32]*node),
		blocked:   make(map[*partitionState]struct{}),
		waiting:   make(map[*topicState]struct{}),
	}
	l.throttling = connection.NewThrottling(config.ClientID, "producer_byte_rate", m.throttled, log)
	l.ctx, l.stop = context.WithCancel(context.Background())
	asked := *config
	asked.Net.ReadTimeout = anyBrokerTimeout + readMargin
	l.metadata = newMetadataFetcher(newAnyBroker(&asked, o.Brokers), config.Version, func(v metadataUpdate) {
		l.inbox.post(func(now time.Time) { l.handleMetadata(v, now) })
	})
	return l
}

func (l *eventLoop) start() {
	if l.transaction == nil {
		l.requestIdentity()
	}
	l.wg.Go(func() { l.metadata.run(l.ctx) })
	l.wg.Go(l.run)
}

// run returns when Close has begun and every record is acknowledged.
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
			if since += len(part); since == turnRecords {
				l.flush(now)
				since, now = 0, time.Now()
			}
		}
		records = records[item.n:]
	}
	l.inbox.recycle(items)
	for _, n := range l.nodes {
		// Check after the inbox, which may hold the response.
		l.checkOverdue(n, now)
	}
	l.flush(now)
	l.finished = l.closing && l.pending == 0
}

// flush sends the ready batches and delivers acknowledgements.
func (l *eventLoop) flush(now time.Time) {
	for _, p := range l.dirty {
		p.dirty = false
		l.schedule(p, now)
	}
	l.dirty = l.dirty[:0]
	l.endCoalescing(now)
	if !now.Before(l.nextScan) {
		l.scan(now)
	}
	if l.transaction != nil {
		l.transaction.flush()
	}
	for _, n := range l.nodes {
		l.dispatch(n, now)
	}
	if !now.Before(l.nextCleanup) {
		l.cleanup(now)
	}
	l.reportBytes(l.bytes)
	l.flushAcks()
}

// reportBytes adds the difference, because the loops of a Pool share the gauge.
func (l *eventLoop) reportBytes(bytes int) {
	if bytes != l.reported {
		l.metrics.inFlight.Add(float64(bytes - l.reported))
		l.reported = bytes
	}
}

func (l *eventLoop) flushAcks() {
	if len(l.acks) > 0 {
		l.sink(l.acks)
		clear(l.acks)
		l.acks = l.acks[:0]
	}
}

// untilNext is the time until the next deadline.
func (l *eventLoop) untilNext(now time.Time) time.Duration {
	next := l.nextCleanup
	sooner := func(t time.Time) {
		if t.Before(next) {
			next = t
		}
	}
	if len(l.coalescing) > 0 {
		sooner(l.nextCoalesce)
	}
	if len(l.blocked) > 0 || len(l.waiting) > 0 {
		sooner(l.nextScan)
	}
	for _, n := range l.nodes {
		if t, ok := n.nextCheck(&l.opts); ok {
			sooner(t)
		}
		if n.lingering {
			sooner(n.lingerUntil)
		}
		if n.waiting() {
			sooner(l.nextScan)
		}
	}
	return max(next.Sub(now), 0)
}

// beginClose rejects new records and ends lingering.
func (l *eventLoop) beginClose(time.Time) { l.closing = true }

// abandon completes every pending record without waiting for responses.
func (l *eventLoop) abandon(now time.Time) {
	l.closing = true
	l.abandoned = l.pending
	refused := &forward.Error{Class: forward.Transient, Err: l.withQuota(ErrClosed, now)}
	unanswered := &forward.Error{Class: forward.Transient, Err: l.withQuota(errUnacknowledged, now)}
	for _, t := range l.topics {
		l.failUnassigned(t, refused)
		for _, p := range t.parts {
			for b := p.pop(); b != nil; b = p.pop() {
				switch {
				case b.written:
					l.complete(b, nil, false)
				case b.rejected != nil:
					l.complete(b, b.rejected, false)
				case b.unwritten():
					l.complete(b, refused, false)
				default:
					l.complete(b, unanswered, true)
				}
			}
		}
	}
}

func (l *eventLoop) shutdown() {
	l.inbox.close()
	l.flushAcks()
	for _, n := range l.nodes {
		for _, c := range n.conns() {
			l.closeConn(c)
		}
	}
	l.reportBytes(0)
	l.stop()
	close(l.ended)
}

func (l *eventLoop) ack(records []delay.Outgoing, err *forward.Error, uncertain bool) {
	for i := range records {
		l.acks = append(l.acks, forward.Ack{Tag: records[i].Tag, Err: err, Uncertain: uncertain})
	}
	l.pending -= len(records)
}

func (l *eventLoop) complete(b *batch, err *forward.Error, uncertain bool) {
	if l.transaction != nil && (b.ambiguous || b.attempts > 0) {
		l.transaction.repeated.Store(true)
	}
	if err == nil && l.onWritten != nil {
		l.onWritten(b)
	}
	l.ack(b.records, err, uncertain)
	l.bytes -= b.bytes
	if err == nil {
		l.metrics.records.Add(float64(len(b.records)))
	}
	b.completed = true
	b.recycle()
}
