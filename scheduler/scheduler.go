package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/diskcache"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// Parts are a Scheduler's dependencies.
type Parts struct {
	Log      kafkaio.Log
	Recaller kafkaio.Recaller
	Outlet   Outlet
	Budget   *bucket.Budget
	Clock    *Clock
	Witness  kafkaio.Witness  // nil: the brokers cannot be asked for their time
	Limiter  Limiter          // nil: no target is paused or limited
	Appender kafkaio.Appender // nil: no source has Carry or CarryAuto
	// Progress reads and writes the progress topic. It is needed to load existing commits even if Options.ExactProgress is nil.
	Progress offset.ProgressLog
}

type topicPartition struct {
	topic     string
	partition int32
}

// remembered holds the uncommitted completions of a partition that was revoked.
type remembered struct {
	reached offset.Position
	set     *offset.Set
	age     int // assignments since the partition was revoked
}

// rememberFor is a number of rebalances. For that long, this process remembers a revoked partition's completed but uncommitted
// records, so that it does not send them again if it regains the partition.
const rememberFor = 8

// Scheduler runs one loop for each assigned partition. It implements Handler.
type Scheduler struct {
	opts    Options
	parts   Parts
	log     *zap.Logger
	metrics *metrics
	nonce   uint64
	wg      sync.WaitGroup
	alarm   wait.Alarm // wakes the loops at due times

	ctx       context.Context //nolint:containedctx // for background requests; Stop cancels it
	cancel    context.CancelFunc
	verifying atomic.Bool // a clock jump is being checked against the brokers

	indexBytes     atomic.Int64 // index memory of all partitions
	refetching     atomic.Int64 // due records of all partitions that wait for payloads
	loans          pendingstore.Loans
	passes         *passLimits
	priorityPasses *passLimits
	cache          *diskcache.Cache // nil: none
	lease          sharedLease
	losses         recentLosses
	warnings       startWarnings
	orderLog       *orderLog
	rebuilds       rebuildLoad
	carrying       carryTurns
	forecasts      chan forecast // holds the cached forecast, and serves as its lock

	mu       sync.Mutex // guards the fields below; never held while waiting for a loop
	loops    map[topicPartition]*partition
	sorted   []*partition // read-only cache for Scheduler.all; set to nil when the loops map changes
	watching bool         // the watcher goroutine was started
	memory   map[topicPartition][]remembered
	stopping bool
	drained  bool // Drain has returned
}

// New makes a scheduler without partitions. A nil registerer gives no metrics.
func New(o Options, parts Parts, log *zap.Logger, reg prometheus.Registerer) (*Scheduler, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	var seed [8]byte
	if _, err := rand.Read(seed[:]); err != nil {
		return nil, fmt.Errorf("make a nonce for commits: %w", err)
	}
	large := new(atomic.Int64)
	s := &Scheduler{
		opts: o, parts: parts, log: log.Named("scheduler"),
		rebuilds: rebuildLoad{budget: parts.Budget},
		passes:   newPassLimits(parts.Budget.Limit(), large), priorityPasses: newPassLimits(parts.Budget.Limit(), large),
		orderLog: &orderLog{log: log.Named("scheduler")},
		nonce:    binary.BigEndian.Uint64(seed[:]),
		loops:    map[topicPartition]*partition{},
		memory:   map[topicPartition][]remembered{},
	}
	if err := s.startCache(reg); err != nil {
		return nil, err
	}
	s.forecasts = make(chan forecast, 1)
	s.forecasts <- forecast{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.metrics = newMetrics(s, reg)
	return s, nil
}

// Quiesce implements Handler.
func (s *Scheduler) Quiesce(ctx context.Context) {
	await(ctx, s.broadcast(func(p *partition, done func()) {
		p.quiesce()
		done()
	}))
}

// Release implements Handler. If Drain has already run, it waits only for commits and not for records in flight.
func (s *Scheduler) Release(ctx context.Context) {
	s.mu.Lock()
	drained := s.drained
	s.mu.Unlock()
	if drained {
		over, cancel := context.WithCancel(ctx)
		cancel()
		ctx = over
	}
	s.drainAll(ctx, forRebalance)
	drainEnd, _ := ctx.Deadline()
	s.broadcast(func(p *partition, _ func()) { p.rejoining(drainEnd) })
}

// Drain begins a graceful shutdown, which Stop completes. It stops reading and sending, waits for records in flight until ctx ends,
// and commits. No partition is started afterwards.
func (s *Scheduler) Drain(ctx context.Context) {
	s.mu.Lock()
	s.stopping = true
	s.mu.Unlock()
	s.drainAll(ctx, forStop)
	s.mu.Lock()
	s.drained = true
	s.mu.Unlock()
}

func (s *Scheduler) drainAll(ctx context.Context, r drainReason) {
	waits := s.broadcast(func(p *partition, done func()) { p.release(r, done) })
	if await(ctx, waits) {
		return
	}
	// Stop waiting for records in flight, but allow a little more time for the final commits.
	s.broadcast(func(p *partition, _ func()) { p.drains.expire(r, p.clock.Boot()) })
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout+time.Second)
	defer cancel()
	await(last, waits)
}

type commandWait struct{ done, quit <-chan struct{} }

func (s *Scheduler) broadcast(c func(p *partition, done func())) []commandWait {
	var waits []commandWait
	for _, p := range s.all() {
		done := make(chan struct{})
		if p.do(func(p *partition) { c(p, func() { close(done) }) }) {
			waits = append(waits, commandWait{done, p.quit})
		}
	}
	return waits
}

// await waits until each partition loop has finished the function that broadcast gave it, or has ended. It returns false if ctx
// ends first.
func await(ctx context.Context, waits []commandWait) bool {
	for _, w := range waits {
		select {
		case <-w.done:
		case <-w.quit:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// all returns the loops, sorted by topic and partition. The caller must not change the slice.
func (s *Scheduler) all() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sorted == nil {
		s.sorted = slices.SortedFunc(maps.Values(s.loops), func(a, b *partition) int {
			return cmp.Or(cmp.Compare(a.claim.Topic, b.claim.Topic), cmp.Compare(a.claim.Partition, b.claim.Partition))
		})
	}
	return s.sorted
}

// Assign implements Handler. A partition keeps its running loop if nobody else has committed since that loop did. Otherwise a new
// loop reads the partition again. During a shutdown no new loop is started, but the kept loops can still commit.
func (s *Scheduler) Assign(session kafkaio.Session, claims []kafkaio.Claim) {
	s.metrics.rebalances.Inc()
	kept := map[topicPartition]bool{}
	for _, c := range claims {
		at := topicPartition{c.Topic, c.Partition}
		if p := s.loop(at); p != nil && s.ask(p, func(p *partition) bool { return p.keep(session, c) }) {
			kept[at] = true
		}
	}
	for _, p := range s.all() {
		if at := (topicPartition{p.claim.Topic, p.claim.Partition}); !kept[at] {
			s.discard(at, p)
		}
	}
	var added []*partition
	for _, c := range claims {
		if at := (topicPartition{c.Topic, c.Partition}); !kept[at] && !s.isStopping() {
			s.metrics.series.use(c.Topic, s.parts.Clock.Boot())
			added = append(added, newPartition(s, c, s.opts.Source(c.Topic)))
		}
	}
	if len(added) > 0 {
		s.orderLog.reset()
	}
	searches := s.planSearches(added)
	for _, p := range added {
		s.start(p, session)
	}
	for _, one := range searches {
		s.startSearch(one)
	}
	s.forget()
	s.log.Debug("partitions assigned", zap.String("session", session.ID()), zap.Int("claims", len(claims)), zap.Int("kept", len(kept)))
}

func (s *Scheduler) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

func (s *Scheduler) loop(at topicPartition) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loops[at]
}

// ask runs q on the goroutine of partition p and returns its result, or false if that goroutine has ended.
func (s *Scheduler) ask(p *partition, q func(p *partition) bool) bool {
	answer := make(chan bool, 1)
	if !p.do(func(p *partition) { answer <- q(p) }) {
		return false
	}
	select {
	case yes := <-answer:
		return yes
	case <-p.quit:
		return false
	}
}

func (s *Scheduler) start(p *partition, session kafkaio.Session) {
	at := topicPartition{p.claim.Topic, p.claim.Partition}
	s.mu.Lock()
	if s.stopping { // Stop or Drain may have begun during Assign, and would not wait for this new loop.
		s.mu.Unlock()
		p.port.Close()
		p.store.Close()
		return
	}
	memory := slices.Clone(s.memory[at])
	p.sleeper.awake(s.parts.Clock.Boot())
	s.loops[at] = p
	s.sorted = nil
	if !s.watching {
		s.watching = true
		s.wg.Go((&watcher{s: s}).run)
	}
	s.mu.Unlock()
	p.beginSession(session)
	s.wg.Go(func() { p.run(memory) })
}

// discard ends a partition's loop. It remembers which records were completed but not committed, so that they are not sent again if
// the partition soon returns to this process.
func (s *Scheduler) discard(at topicPartition, p *partition) {
	var left *remembered
	s.ask(p, func(p *partition) bool {
		left = p.uncommitted()
		return true
	})
	p.do(nil)
	<-p.quit
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.loops, at)
	s.sorted = nil
	if left != nil {
		s.memory[at] = append(s.memory[at], *left)
	}
}

// uncommitted stops waiting for the records in flight. It returns the completed records that may be missing from the group's
// commit, or nil if there are none to remember.
func (p *partition) uncommitted() *remembered {
	p.sender.abandon(p.store)
	if p.phase == gone || p.committer.coversCompletions() {
		return nil
	}
	set := p.store.Offsets().Memory()
	if p.drains.active(forTruncation) {
		set = set.Below(p.truncatedAt)
	}
	return &remembered{reached: p.reader.reached, set: set}
}

// forgetFrom drops a partition's remembered uncommitted completions from offset end on, after a log truncation.
func (s *Scheduler) forgetFrom(at topicPartition, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, r := range s.memory[at] {
		s.memory[at][i].set = r.set.Below(end)
		s.memory[at][i].reached = r.reached.Below(end)
	}
}

func (s *Scheduler) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, list := range s.memory {
		list = slices.DeleteFunc(list, func(r remembered) bool { return r.age >= rememberFor })
		for i := range list {
			list[i].age++
		}
		s.memory[at] = list
		if len(list) == 0 {
			delete(s.memory, at)
		}
	}
}

// Stop ends all partition loops and waits for them. Records whose sends are unanswered may be sent again by the next owner. Stop
// may be called twice, and without a Drain before it.
func (s *Scheduler) Stop() {
	s.mu.Lock()
	s.stopping = true
	s.mu.Unlock()
	s.cancel()
	for _, p := range s.all() {
		p.do(nil)
	}
	s.wg.Wait()
	s.alarm.Close()
	if s.cache != nil {
		s.cache.Close()
	}
}
