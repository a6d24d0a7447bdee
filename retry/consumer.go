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

	"delay-scheduler/internal/kafkaio"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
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
