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
)

// ErrHandlersHang ends a consumer when too many handlers do not return.
var ErrHandlersHang = errors.New("too many handlers do not return, although their contexts have ended")

// Parts are what a Consumer works with.
type Parts struct {
	Log    Log
	Outlet Outlet
	// Transactor is for ExactlyOnce.
	Transactor Transactor
	// Lease is for how long a partition is ours for certain after a commit that the group
	// took: less than its session timeout. After that nothing is begun until it takes the
	// next one. 0: for ever.
	Lease time.Duration
	// Boot tells the time since some moment by a clock that goes on while the machine is
	// suspended: others have taken over by then. Nil: it never is.
	Boot func() time.Duration
}

// place names a partition.
type place struct {
	topic     string
	partition int32
}

// Consumer handles the records of the partitions that a group gives it. A membership
// drives it through Quiesce, Assign and Release, one call at a time; whoever runs it stops
// it with Drain and Close.
type Consumer struct {
	opts    ConsumerOptions
	parts   Parts
	handler Handler
	log     *zap.Logger
	metrics *metrics
	routes  map[string]route
	backoff *Policy
	nonce   uint64
	made    time.Time
	booted  time.Duration // Parts.Boot at that moment
	wg      sync.WaitGroup

	asleep    atomic.Int64 // ns that the machine was suspended for since then, as last seen
	waiting   atomic.Int64 // bytes of records that wait
	abandoned atomic.Int64 // handlers left behind that have not returned
	failed    chan error   // capacity 1
	over      atomic.Bool  // it has failed: nothing is begun any more

	mu       sync.Mutex // guards what follows; never held while a partition is waited for
	places   map[place]*partition
	all      map[*partition]struct{} // also those that are leaving
	ended    Session                 // the last generation that is known to be over
	stopping bool
	drained  bool
}

// NewConsumer makes a consumer without partitions. A nil registerer gives no metrics.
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
		routes: routes(&o), backoff: backoff, nonce: binary.BigEndian.Uint64(seed[:]), made: time.Now(),
		failed: make(chan error, 1), places: map[place]*partition{}, all: map[*partition]struct{}{},
	}
	if parts.Boot != nil {
		c.booted = parts.Boot()
	}
	if c.metrics, err = newMetrics(c, reg); err != nil {
		return nil, err
	}
	return c, nil
}

// Failed gives the reason when the consumer cannot go on. Nothing is lost by it: whoever
// runs it stops it and ends the process, and another takes over.
func (c *Consumer) Failed() <-chan error { return c.failed }

func (c *Consumer) fail(err error) {
	c.over.Store(true)
	select {
	case c.failed <- err:
	default: // the first reason is the reason
	}
}

// fenced tells all partitions what one has heard: a generation is over.
func (c *Consumer) fenced(s Session) {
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

// leftBehind counts a handler that does not return.
func (c *Consumer) leftBehind() {
	if n := c.abandoned.Add(1); n > int64(c.opts.MaxAbandoned) {
		c.fail(fmt.Errorf("%w: %d", ErrHandlersHang, n))
	}
}

func (c *Consumer) returnedLate() { c.abandoned.Add(-1) }

// Quiesce comes first when a generation begins: when it returns, nothing is sent or
// committed under the old one any more.
func (c *Consumer) Quiesce(ctx context.Context) {
	await(ctx, tell(c.owned(), func(p *partition, done chan struct{}) {
		p.quiesce()
		close(done)
	}))
}

// Release comes when the group re-forms: what is in the handlers is awaited until ctx
// ends, everything is committed, which may take a few seconds more, and the partitions
// hold. Handlers that take longer go on.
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

// Drain is the first half of a stop: nothing new is begun, what is in the handlers is
// awaited until ctx ends, then they are asked to end; everything is committed. If the group
// re-forms meanwhile, the partitions that stay go on with that.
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
		partitions = c.everyone()
	}
	waits := tell(partitions, func(p *partition, done chan struct{}) { p.release(&order{stop: stop, done: done}) })
	if await(ctx, waits) {
		return
	}
	_ = tell(partitions, func(p *partition, done chan struct{}) {
		p.hasten(stop)
		close(done)
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell+lastCommit+time.Second)
	defer cancel()
	await(last, waits)
}

// Close ends everything. Handlers that have not returned are left behind.
func (c *Consumer) Close() {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	for _, p := range c.everyone() {
		p.box.post(func() { p.leave(0) })
	}
	c.wg.Wait()
}

// tell has partitions do something, and gives what each closes when that is done.
func tell(partitions []*partition, do func(p *partition, done chan struct{})) []chan struct{} {
	var waits []chan struct{}
	for _, p := range partitions {
		done := make(chan struct{})
		if p.box.post(func() { do(p, done) }) {
			waits = append(waits, done)
		}
	}
	return waits
}

// await is false when ctx ends first.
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

// everyone are the partitions that are ours, and those that are leaving.
func (c *Consumer) everyone() []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.all))
}

// owned are the partitions that are ours, in order.
func (c *Consumer) owned() []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*partition, 0, len(c.places))
	for _, p := range c.places {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.claim.Topic, b.claim.Topic), cmp.Compare(a.claim.Partition, b.claim.Partition))
	})
	return all
}

// Assign comes after Quiesce, with all claims. What the group confirms goes on, handlers
// included; all else is given up. In a stop nothing is taken up that is new.
func (c *Consumer) Assign(session Session, claims []Claim) {
	kept := map[place]bool{}
	for _, claim := range claims {
		at := place{claim.Topic, claim.Partition}
		c.mu.Lock()
		p := c.places[at]
		c.mu.Unlock()
		if p != nil && c.ask(p, func() bool { return p.adopt(session, claim) }) {
			kept[at] = true
		}
	}
	c.giveUp(kept)
	for _, claim := range claims {
		if at := (place{claim.Topic, claim.Partition}); !kept[at] {
			c.begin(at, session, claim)
		}
	}
	c.log.Info("partitions assigned", zap.String("session", session.ID()), zap.Int("claims", len(claims)), zap.Int("kept", len(kept)))
}

// Revoke says that there is no membership any more, nor will there be: all that was ours is
// somebody else's.
func (c *Consumer) Revoke() { c.giveUp(nil) }

func (c *Consumer) giveUp(but map[place]bool) {
	for _, p := range c.owned() {
		if at := (place{p.claim.Topic, p.claim.Partition}); !but[at] {
			c.mu.Lock()
			delete(c.places, at)
			c.mu.Unlock()
			p.box.post(func() { p.leave(c.opts.patience()) })
		}
	}
}

// ask puts a question to a partition; false when it has ended.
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

func (c *Consumer) begin(at place, session Session, claim Claim) {
	p := newPartition(c, claim)
	p.begun(session)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping {
		return
	}
	c.places[at], c.all[p] = p, struct{}{}
	c.wg.Go(func() {
		p.run()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.all, p)
		if c.places[at] == p {
			delete(c.places, at)
		}
	})
}
