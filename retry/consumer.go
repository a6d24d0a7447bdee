package retry

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// errHandlersHang is the error with which a Consumer fails when more than MaxAbandoned handler calls hang.
var errHandlersHang = errors.New("too many handlers do not return, although their contexts have ended")

// Parts are the Kafka adapters and clocks that a Consumer needs.
type Parts struct {
	Log    Log
	Outlet Outlet
	// Transactor is required for ConsumerOptions.ExactlyOnce.
	Transactor Transactor
	// Lease is how long after a successful commit the consumer is sure to own a partition. It must be below the
	// session timeout. When the lease expires, no handler starts until the next commit succeeds. 0 disables the lease.
	Lease time.Duration
	// Boot reads a monotonic clock that keeps running while the machine is suspended, so that a suspension
	// counts against Lease. If Boot is nil, suspensions are not detected.
	Boot func() time.Duration
}

type topicPartition struct {
	topic     string
	partition int32
}

// Consumer runs a Handler on the partitions that its group assigns to it. The Kafka client calls Quiesce, Assign
// and Release during rebalances, one at a time. The application stops a Consumer with Drain and then Close.
type Consumer struct {
	opts    ConsumerOptions
	parts   Parts
	handler Handler
	log     *zap.Logger
	metrics *metrics
	routes  map[string]route
	backoff *Policy
	nonce   uint64
	clock   leaseClock
	calls   *callLock
	keys    map[string]*keyLocks // by business topic
	wg      sync.WaitGroup

	waiting   atomic.Int64 // bytes of waiting records in all partitions
	abandoned atomic.Int64 // handler calls that timed out and are still running
	failed    chan error   // capacity 1
	hasFailed atomic.Bool  // the consumer has failed, so no handler starts

	mu       sync.Mutex // guards the fields below; never held while waiting for a partition
	assigned map[topicPartition]*partition
	all      map[*partition]struct{} // includes revoked partitions that are still shutting down
	ended    kafkaio.Session         // the last group generation that is known to have ended
	stopping bool
	drained  bool
}

// NewConsumer creates a consumer without partitions. reg may be nil.
func NewConsumer(o ConsumerOptions, parts Parts, h Handler, log *zap.Logger, reg prometheus.Registerer) (*Consumer, error) {
	err := o.Validate()
	switch {
	case h == nil:
		err = errors.Join(err, errors.New("no handler is given"))
	case o.ExactlyOnce && parts.Transactor == nil:
		err = errors.Join(err, errors.New("ExactlyOnce needs a transactor"))
	}
	if err != nil {
		return nil, fmt.Errorf("create the consumer: %w", err)
	}
	o = o.WithDefaults()
	backoff, err := New(*o.Backoff)
	if err != nil {
		return nil, fmt.Errorf("create the consumer: %w", err)
	}
	var seed [8]byte
	_, _ = rand.Read(seed[:]) // it never fails
	c := &Consumer{
		opts: o, parts: parts, handler: h, log: log.Named("consumer"),
		routes: routes(&o), backoff: backoff, nonce: binary.BigEndian.Uint64(seed[:]), clock: leaseClock{start: time.Now(), boot: parts.Boot},
		failed: make(chan error, 1), assigned: map[topicPartition]*partition{}, all: map[*partition]struct{}{},
		calls: &processCalls, keys: newKeyLocks(o.Topics),
	}
	if o.BusinessTopicInRecord {
		c.handler = withBusinessTopic(h)
	}
	if parts.Boot != nil {
		c.clock.startBoot = parts.Boot()
	}
	if c.metrics, err = newMetrics(c, reg); err != nil {
		return nil, err
	}
	return c, nil
}

// Failed returns a channel that receives an error if the consumer cannot continue. The application should
// then stop the consumer and exit. No record is lost, because another group member takes over.
func (c *Consumer) Failed() <-chan error { return c.failed }

func (c *Consumer) fail(err error) {
	c.hasFailed.Store(true)
	select {
	case c.failed <- err:
	default: // keep only the first error
	}
}

// fenced tells all partitions that the group generation s has ended, so that they stop their handlers and commits.
func (c *Consumer) fenced(s kafkaio.Session) {
	c.mu.Lock()
	known := c.ended == s
	c.ended = s
	c.mu.Unlock()
	if known {
		return
	}
	for _, p := range c.owned() {
		p.box.post(func() { p.fence(s) })
	}
}

func (c *Consumer) noteAbandoned() {
	c.calls.abandoned.Add(1)
	if n := c.abandoned.Add(1); n > int64(c.opts.MaxAbandoned) {
		c.fail(fmt.Errorf("%w: %d", errHandlersHang, n))
	}
}

func (c *Consumer) returnedLate() {
	c.calls.abandoned.Add(-1)
	c.abandoned.Add(-1)
}

// Quiesce is called when a new consumer group generation begins, before Assign. Once it returns, nothing more is sent or
// committed under the old generation.
func (c *Consumer) Quiesce(ctx context.Context) {
	await(ctx, broadcast(c.owned(), func(p *partition, done chan struct{}) {
		p.quiesce()
		close(done)
	}))
}

// Release is called when a rebalance begins. It waits for running handlers until ctx ends, and leaves slower
// handlers running. Release then commits, which may take a few seconds more, and pauses the partitions.
func (c *Consumer) Release(ctx context.Context) {
	c.mu.Lock()
	drained := c.drained
	c.mu.Unlock()
	if drained {
		over, cancel := context.WithCancel(ctx)
		cancel()
		ctx = over
	}
	c.releaseAll(ctx, false)
}

// Drain is the first step of a shutdown. It starts no new handlers, waits for running ones until ctx ends, cancels
// the rest, and commits. If a rebalance happens meanwhile, the partitions that stay assigned continue draining.
func (c *Consumer) Drain(ctx context.Context) {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	c.releaseAll(ctx, true)
	c.mu.Lock()
	c.drained = true
	c.mu.Unlock()
}

func (c *Consumer) releaseAll(ctx context.Context, stop bool) {
	partitions := c.owned()
	if stop {
		partitions = c.allPartitions()
	}
	end, _ := ctx.Deadline()
	waits := broadcast(partitions, func(p *partition, done chan struct{}) { p.beginDrain(&drainRequest{stop: stop, end: end, done: done}) })
	if await(ctx, waits) {
		return
	}
	_ = broadcast(partitions, func(p *partition, done chan struct{}) {
		p.expireDrain(stop)
		close(done)
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelGrace+lastCommit+time.Second)
	defer cancel()
	await(last, waits)
}

// Close stops all partitions, and abandons handlers that have not returned.
func (c *Consumer) Close() {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	for _, p := range c.allPartitions() {
		p.box.post(func() { p.leave(0) })
	}
	c.wg.Wait()
}

// broadcast runs a function on each partition's goroutine. It returns one channel per partition, which that function must close.
func broadcast(partitions []*partition, do func(p *partition, done chan struct{})) []chan struct{} {
	var waits []chan struct{}
	for _, p := range partitions {
		done := make(chan struct{})
		if p.box.post(func() { do(p, done) }) {
			waits = append(waits, done)
		}
	}
	return waits
}

// await waits until all channels are closed. It returns false if ctx ends first.
func await(ctx context.Context, waits []chan struct{}) bool {
	for _, w := range waits {
		select {
		case <-w:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// allPartitions returns the assigned partitions, and the revoked ones that are still shutting down.
func (c *Consumer) allPartitions() []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.all))
}

func (c *Consumer) owned() []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.assigned), func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.claim.Topic, b.claim.Topic), cmp.Compare(a.claim.Partition, b.claim.Partition))
	})
}

// Assign sets the partitions of a new generation, after Quiesce. Partitions not in claims are revoked. A partition that
// stays assigned keeps its state and running handlers if the group's latest commit is from this consumer. Otherwise the
// partition is restarted. No new partition starts during a shutdown.
func (c *Consumer) Assign(session kafkaio.Session, claims []kafkaio.Claim) {
	kept := map[topicPartition]bool{}
	for _, claim := range claims {
		at := topicPartition{claim.Topic, claim.Partition}
		c.mu.Lock()
		p := c.assigned[at]
		c.mu.Unlock()
		if p != nil && c.ask(p, func() bool { return p.adopt(session, claim) }) {
			kept[at] = true
		}
	}
	c.revokeExcept(kept)
	for _, claim := range claims {
		if at := (topicPartition{claim.Topic, claim.Partition}); !kept[at] {
			c.begin(at, session, claim)
		}
	}
	c.log.Info("partitions assigned", zap.String("session", session.ID()), zap.Int("claims", len(claims)), zap.Int("kept", len(kept)))
}

// Revoke gives up all partitions, because the group membership has ended for good.
func (c *Consumer) Revoke() { c.revokeExcept(nil) }

func (c *Consumer) revokeExcept(but map[topicPartition]bool) {
	for _, p := range c.owned() {
		if at := (topicPartition{p.claim.Topic, p.claim.Partition}); !but[at] {
			c.mu.Lock()
			delete(c.assigned, at)
			c.mu.Unlock()
			p.box.post(func() { p.leave(c.opts.abandonAfter()) })
		}
	}
}

// ask runs question on a partition's goroutine and returns the answer, or false if the partition has
// stopped.
func (c *Consumer) ask(p *partition, question func() bool) bool {
	answer := make(chan bool, 1)
	if !p.box.post(func() { answer <- question() }) {
		return false
	}
	select {
	case yes := <-answer:
		return yes
	case <-p.quit:
		return false
	}
}

func (c *Consumer) begin(at topicPartition, session kafkaio.Session, claim kafkaio.Claim) {
	p := newPartition(c, claim)
	p.beginSession(session)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping {
		return
	}
	c.assigned[at] = p
	c.all[p] = struct{}{}
	c.wg.Go(func() {
		p.run()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.all, p)
		if c.assigned[at] == p {
			delete(c.assigned, at)
		}
	})
}

// Special start offsets for Log.Resume.
const (
	fromStart int64 = -1
	// fromEnd starts reading at the end of the log. The offset lies beyond any log, so the first batch has Truncated set.
	fromEnd int64 = 1 << 60
)

// Log reads partitions.
type Log interface {
	// Resume opens a stream at the offset from. It first checks the log against reached, the position to which an earlier stream
	// had read. If the log was truncated below that position, a Truncated batch comes before any record.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) kafkaio.Stream
}

// Outlet produces records to retry and dead-letter topics.
type Outlet interface {
	// Send queues a record and never blocks. done is called once, from any goroutine, and must not
	// block. A nil error means that all in-sync replicas have the record. Any error but ErrUncertain
	// means that it was not written.
	Send(rec delay.Outgoing, done func(error))
}

// Transactor writes records and stores an offset in one transaction.
type Transactor interface {
	// Transact returns nil if the transaction committed. It returns ErrUncertain only if ctx ends before the outcome
	// is known. Any other error means that nothing was committed. Rejected records are in a
	// *kafkaio.RecordError. Transact does not call c.Done.
	Transact(ctx context.Context, records []delay.Outgoing, s kafkaio.Session, c kafkaio.Commit) error
}

// The errors of an Outlet or a Transactor, beside kafkaio's errors of a commit. Any other error is transient, and means that nothing
// was written.
var (
	// ErrTooLarge means that the record exceeds the topic's size limit.
	ErrTooLarge = errors.New("the topic takes no record of this size")
	// ErrRejected means that the topic permanently rejects this particular record.
	ErrRejected = errors.New("the topic refuses the record")
	// ErrUncertain means that the write may or may not have succeeded.
	ErrUncertain = errors.New("it is not known whether this was done")
	// ErrFatal means that the producer has failed permanently.
	ErrFatal = errors.New("the producer cannot go on")
)

// ProduceError converts the result of a write to one of the errors above. The texts go into dead letters.
func ProduceError(err *kafkaio.Error, uncertain bool) error {
	switch {
	case uncertain && err == nil:
		return ErrUncertain
	case err == nil:
		return nil
	case uncertain:
		return fmt.Errorf("%w: %w", ErrUncertain, err)
	}
	switch err.Class {
	case kafkaio.TooLarge:
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case kafkaio.Rejected:
		return fmt.Errorf("%w: %w", ErrRejected, err)
	case kafkaio.Fatal:
		return fmt.Errorf("%w: %w", ErrFatal, err)
	case kafkaio.Transient, kafkaio.UnknownTopic, kafkaio.NotAuthorized, kafkaio.Aborted:
	}
	return err
}

// The values of Stall.Reason, which says why a partition cannot be read any further.
const (
	StallFetch              = "fetch"
	StallHangingTransaction = "hanging_transaction"
	StallBatchTooLarge      = "batch_too_large"
)

var stallReasons = []string{StallFetch, StallHangingTransaction, StallBatchTooLarge}

// Stall describes a partition that cannot be read any further. The consumer waits, and skips no record.
type Stall struct {
	Topic     string
	Partition int32
	Reason    string
	Detail    string
}

// Stalled lists the assigned partitions that cannot be read any further.
func (c *Consumer) Stalled() []Stall {
	var stalls []Stall
	for _, p := range c.owned() {
		if s := p.reader.stall.Load(); s != nil {
			stalls = append(stalls, *s)
		}
	}
	return stalls
}

// stallOf returns why the partition cannot be read beyond b, or "".
func stallOf(b *kafkaio.Batch) (reason, detail string) {
	switch {
	case errors.Is(b.Err, kafkaio.ErrBatchTooLarge):
		return StallBatchTooLarge, b.Err.Error()
	case b.Err != nil:
		return StallFetch, b.Err.Error()
	case b.Hanging != nil:
		return StallHangingTransaction, describeHanging(b.Hanging)
	}
	return "", ""
}

func describeHanging(t *kafkaio.Transaction) string {
	producer := "an unknown producer"
	if t.ProducerID >= 0 {
		producer = fmt.Sprintf("producer id %d", t.ProducerID)
	}
	return fmt.Sprintf("a transaction of %s has been open at offset %d for at least %v and blocks all later records: "+
		"restart that producer, or use kafka-transactions.sh find-hanging and abort", producer, t.Offset, t.Open.Round(time.Second))
}

// noteStall records whether batch b shows that the partition cannot be read further, and logs when the reason changes.
func (r *reader) noteStall(b *kafkaio.Batch) {
	reason, detail := stallOf(b)
	if reason == "" {
		if r.swapStall(nil) != "" {
			r.log.Info("partition can be read again")
		}
		return
	}
	if r.swapStall(&Stall{r.claim.Topic, r.claim.Partition, reason, detail}) != reason {
		r.log.Warn("partition cannot be read", zap.String("reason", reason), zap.String("error", detail))
	}
}

// swapStall stores why the partition cannot be read (nil if it can), updates the metric and returns the previous reason.
func (r *reader) swapStall(s *Stall) (was string) {
	if old := r.stall.Swap(s); old != nil {
		was = old.Reason
		if s != nil && s.Reason == was {
			return was
		}
		r.metrics.stalled[was].Dec()
	}
	if s != nil {
		r.metrics.stalled[s.Reason].Inc()
	}
	return was
}

// metrics holds a consumer's Prometheus metrics. No label value comes from a record, so producers cannot add series.
type metrics struct {
	records   *prometheus.CounterVec
	failures  *prometheus.CounterVec
	seconds   *prometheus.HistogramVec
	waiting   *prometheus.GaugeVec
	lost      *prometheus.CounterVec
	stalled   *prometheus.GaugeVec
	truncated *prometheus.CounterVec
}

// partitionMetrics holds the metrics for one partition's topic, with their labels resolved.
type partitionMetrics struct {
	done, retried, deadLettered, lost prometheus.Counter
	snoozed, truncated                prometheus.Counter
	failures                          map[string]prometheus.Counter // by cause
	seconds                           prometheus.Observer
	waiting                           prometheus.Gauge
	stalled                           map[string]prometheus.Gauge // by reason
}

func newMetrics(c *Consumer, reg prometheus.Registerer) (*metrics, error) {
	const namespace = "retry_consumer"
	m := &metrics{
		records: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "records_total",
			Help: "Records that were handled, snoozed, or written to a retry or dead-letter topic.",
		}, []string{"topic", "outcome"}),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "handler_failures_total", Help: "Calls of the handler that did not succeed, quick attempts included.",
		}, []string{"topic", "cause"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: namespace, Name: "handler_seconds", Help: "Time in the handler.",
			Buckets: []float64{.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60},
		}, []string{"topic"}),
		waiting: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: namespace, Name: "waiting_records",
			Help: "Records that wait for a retry or dead-letter topic to take them, or for an earlier one of their key.",
		}, []string{"topic"}),
		lost: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "lost_offsets_total", Help: "Offsets deleted before they were read.",
		}, []string{"topic"}),
		truncated: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "truncated_logs_total", Help: "Times a log was found truncated below what had been read.",
		}, []string{"topic"}),
		stalled: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: namespace, Name: "stalled_partitions", Help: "Assigned partitions that cannot be read any further.",
		}, []string{"topic", "reason"}),
	}
	if reg == nil {
		return m, nil
	}
	abandoned := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Name: "abandoned_handlers", Help: "Handlers that timed out and have not returned.",
	}, func() float64 { return float64(c.abandoned.Load()) })
	// The group label lets one service register consumers for several groups.
	reg = prometheus.WrapRegistererWith(prometheus.Labels{"group": c.opts.Group}, reg)
	for _, collector := range []prometheus.Collector{m.records, m.failures, m.seconds, m.waiting, m.lost, m.stalled, m.truncated, abandoned} {
		if err := reg.Register(collector); err != nil {
			return nil, fmt.Errorf("register the metrics of group %s: %w", c.opts.Group, err)
		}
	}
	return m, nil
}

func (m *metrics) of(topic string) *partitionMetrics {
	p := &partitionMetrics{
		done:         m.records.WithLabelValues(topic, "done"),
		retried:      m.records.WithLabelValues(topic, "retry"),
		snoozed:      m.records.WithLabelValues(topic, "snooze"),
		deadLettered: m.records.WithLabelValues(topic, "dead_letter"),
		lost:         m.lost.WithLabelValues(topic),
		truncated:    m.truncated.WithLabelValues(topic),
		seconds:      m.seconds.WithLabelValues(topic),
		waiting:      m.waiting.WithLabelValues(topic),
		failures:     map[string]prometheus.Counter{},
		stalled:      map[string]prometheus.Gauge{},
	}
	for _, reason := range stallReasons {
		p.stalled[reason] = m.stalled.WithLabelValues(topic, reason)
	}
	for _, cause := range causes {
		p.failures[cause] = m.failures.WithLabelValues(topic, cause)
	}
	return p
}

// maxWaitingBytes limits the memory of a consumer's waiting records: those not yet written to a retry or dead-letter
// topic, and those behind a slow or failing record. Above the limit, a partition with waiting records takes no new ones.
const maxWaitingBytes = 64 << 20

// waitingMeter counts the memory of waiting records, for the limit maxWaitingBytes.
type waitingMeter struct {
	bytes   *atomic.Int64 // points to Consumer.waiting, the total of all partitions
	records prometheus.Gauge
}

// charge adds a waiting record's size to the total. It copies the record, which would otherwise keep its fetch buffer in memory.
func (m *waitingMeter) charge(t *task) {
	if t.weight > 0 {
		return
	}
	t.rec, t.weight = cloneRecord(t.rec)
	m.bytes.Add(t.weight)
	m.records.Inc()
}

func (m *waitingMeter) release(t *task) {
	if t.weight > 0 {
		m.bytes.Add(-t.weight)
		m.records.Dec()
		t.weight = 0
	}
}

// taskBytes estimates the memory that a waiting record needs beyond its payload.
const taskBytes = 512

// cloneRecord returns a deep copy of a record, and its size in memory.
func cloneRecord(rec *delay.Record) (*delay.Record, int64) {
	payload := len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
	return new(clone.Record(rec)), int64(payload) + taskBytes + int64(len(rec.Headers))*48
}
