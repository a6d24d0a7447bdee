package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
)

const (
	// PoolSize is the number of transactional ids in a Pool. Take care when lowering it: the new version never uses the removed
	// ids, so a transaction that a crashed old version left open under one of them stays open until it times out.
	PoolSize = 6
	// busyTimeout is how long Pool.Begin waits for a transactional id to finish its previous transaction. After that, Begin
	// fails, and the next call uses another id.
	busyTimeout = 500 * time.Millisecond
)

var errNoFreeID = errors.New("no transactional id is free")

// Pool runs transactions on a fixed set of transactional ids, and is safe for concurrent use.
// After a transaction fails, its id is cleaned up in the background while the next transaction uses another id.
type Pool struct {
	client *PoolClient
	slots  []*slot

	ctx      context.Context //nolint:containedctx // ends with Close, or with ErrReplaced
	stop     context.CancelCauseFunc
	tried    chan struct{} // closed once the pool has tried to initialize each of its transactional ids
	recovery sync.WaitGroup
	users    sync.RWMutex // each transaction holds a read lock, so that Close waits

	mu      sync.Mutex // guards the fields below, and slot.use and slot.tried
	blocked map[*slot]error
	untried int
	last    *slot         // the transactional id that committed last
	freed   chan struct{} // closed and replaced when a transactional id becomes free
}

type slotUse uint8

const (
	slotRecovering slotUse = iota
	slotFree
	slotTaken
)

// Open returns a pool of the transactional ids <prefix><name>-<n>. In the background it initializes each id (InitProducerId),
// which fences the id's previous owner and ends any transaction that it left open.
func (c *PoolClient) Open(name string) *Pool {
	p := &Pool{client: c, freed: make(chan struct{}), tried: make(chan struct{}), blocked: make(map[*slot]error), untried: PoolSize}
	p.ctx, p.stop = context.WithCancelCause(context.Background())
	for i := range PoolSize {
		p.slots = append(p.slots, c.newSlot(name+"-"+strconv.Itoa(i)))
	}
	for _, s := range p.slots {
		p.recover(s)
	}
	return p
}

// Await blocks until the pool has tried once to initialize each of its transactional ids, or ctx ends.
func (p *Pool) Await(ctx context.Context) {
	select {
	case <-p.tried:
	case <-ctx.Done():
	}
}

// Replaced reports whether another producer has taken one of the ids. The pool is then useless.
func (p *Pool) Replaced() bool { return errors.Is(context.Cause(p.ctx), ErrReplaced) }

// Err returns an error if none of the pool's transactional ids can start a transaction, and nil otherwise.
func (p *Pool) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.blocked) < len(p.slots) {
		return nil
	}
	return p.blocked[p.slots[0]]
}

// recover makes a transactional id usable again, in the background: it ends the id's transaction and renews its epoch.
func (p *Pool) recover(s *slot) {
	p.setUse(s, slotRecovering)
	p.recovery.Go(func() {
		for {
			err := s.ensureReady(p.ctx)
			if s.state.fenced != nil {
				p.stop(s.state.fenced)
			}
			p.note(s, err)
			if err == nil {
				p.client.writability.clear(s)
				p.setUse(s, slotFree)
				return
			}
			if !wait.Sleep(p.ctx, maxTxnBackoff) || !isRetriable(err) && !wait.Sleep(p.ctx, recoveryBackoff) {
				return
			}
		}
	})
}

// note records whether an attempt to make a transactional id usable succeeded. It logs when the id starts or stops failing.
func (p *Pool) note(s *slot, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.tried {
		s.tried = true
		p.untried--
		if p.untried == 0 {
			close(p.tried)
		}
	}
	switch _, was := p.blocked[s]; {
	case p.ctx.Err() != nil:
	case err != nil:
		p.blocked[s] = p.client.explain(err)
		if !was {
			p.client.blocked.Inc()
			p.client.log.Warn("a transactional id is blocked, retrying", zap.String("transactional-id", s.opts.ID),
				zap.Int("usable", len(p.slots)-len(p.blocked)), zap.Error(p.blocked[s]))
		}
	case was:
		delete(p.blocked, s)
		p.client.blocked.Dec()
		p.client.log.Info("a transactional id is usable again", zap.String("transactional-id", s.opts.ID))
	}
}

func (p *Pool) setUse(s *slot, use slotUse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.use == slotTaken && use == slotFree {
		p.last = s
	}
	s.use = use
	if use == slotFree {
		close(p.freed)
		p.freed = make(chan struct{})
	}
}

// forCommit chooses the transactional id for a transaction: the first free one, so that few ids need produce connections. It avoids
// the id that has just committed, which is busy until the brokers have written its transaction markers.
func (p *Pool) forCommit() (found *slot) {
	for _, s := range p.slots {
		if s.use == slotFree && (found == nil || found == p.last) {
			found = s
		}
	}
	return found
}

// forProbe chooses the transactional id for testing a failing topic (see Probe): the last free one.
// The test's transaction may hang and block that id, so forProbe returns nil unless another id is usable too.
func (p *Pool) forProbe() (found *slot) {
	working := 0
	for _, s := range p.slots {
		if s.use != slotRecovering {
			working++
		}
		if s.use == slotFree {
			found = s
		}
	}
	if working < 2 {
		return nil
	}
	return found
}

// take waits until choose finds a free transactional id, and reserves it. The caller gives it back with release.
func (p *Pool) take(ctx context.Context, choose func() *slot) (*slot, error) {
	p.users.RLock()
	for p.ctx.Err() == nil && ctx.Err() == nil {
		p.mu.Lock()
		s := choose()
		freed := p.freed
		if s != nil {
			s.use = slotTaken
		}
		p.mu.Unlock()
		switch {
		case s == nil:
			select {
			case <-freed:
			case <-p.ctx.Done():
			case <-ctx.Done():
			}
		case s.state.needsRenewal():
			p.recover(s)
		default:
			return s, nil
		}
	}
	p.users.RUnlock()
	return nil, cmp.Or(context.Cause(p.ctx), withLastError(errNoFreeID, p.Err()))
}

// release returns a transactional id to the pool. After a failed transaction, or if the id needs a new epoch, the id becomes free
// only once a background goroutine has ended its transaction and renewed its epoch.
func (p *Pool) release(s *slot, committed bool) {
	defer p.users.RUnlock()
	if committed && !s.state.needsRenewal() {
		p.setUse(s, slotFree)
	} else {
		p.recover(s)
	}
}

// Begin starts a transaction that will store offsets of the group. Commit must follow.
func (p *Pool) Begin(ctx context.Context, group string) (*Txn, error) {
	s, err := p.take(ctx, p.forCommit)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.begin(ctx, group); err != nil {
		p.release(s, false)
		return nil, p.client.explain(err)
	}
	return &Txn{pool: p, slot: s, began: began}, nil
}

// Close waits for running transactions, then spends at most a second on aborts, and disconnects.
func (p *Pool) Close() {
	p.stop(ErrClosed)
	p.client.current.CompareAndSwap(p, nil)
	p.users.Lock()
	defer p.users.Unlock()
	p.recovery.Wait()
	var closing sync.WaitGroup
	for _, s := range p.slots {
		p.client.writability.clear(s)
		closing.Go(s.close)
	}
	closing.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.client.blocked.Sub(float64(len(p.blocked)))
	clear(p.blocked)
}

// slot is one transactional id of a Pool. Only the goroutine that took the slot from the pool may run a transaction on it.
type slot struct {
	*txnDriver
	acks  ackCounter
	use   slotUse
	tried bool
	// failures is how many partition failures the whole pool had seen (writability.changes) when this slot last wrote.
	// If there have been more since, the slot's producer refreshes its metadata before it writes again.
	failures uint64
	// offsetBytes limits the size of a TxnOffsetCommit request, which the broker appends as one batch.
	offsetBytes int
}

func (c *PoolClient) newSlot(suffix string) *slot {
	o := c.opts
	o.ID += suffix
	s := &slot{offsetBytes: offsetRequestBytes}
	loop := newEventLoop(o.Options, s.acks.add, c.log, c.metrics)
	loop.throttling = c.throttling
	loop.metadata.writability = c.writability
	s.txnDriver = newTxnDriver(o, &Producer{loop: loop}, c.txnMetrics)
	loop.transaction.pooled = true
	loop.start()
	return s
}

// begin opens a transaction by adding the consumer group to it (AddOffsetsToTxn). This is done before the records are ready, to
// save time later. It also shows whether the transactional id is usable before any record is written.
func (s *slot) begin(ctx context.Context, group string) error {
	add := s.addGroup(group)
	at := time.Now()
	s.state.open = true
	var answeredAt time.Time // of the first response, which may have waited for a quota
	for {
		busy := false
		_, err := s.send(ctx, s.coordinator, func(b *sarama.Broker) (any, sarama.KError, error) {
			resp, code, err := add(b)
			busy = code == sarama.ErrConcurrentTransactions
			if busy {
				return resp, sarama.ErrNoError, nil
			}
			return resp, code, err
		})
		if answeredAt.IsZero() {
			answeredAt = time.Now()
		}
		waited := time.Since(answeredAt)
		switch {
		case err == nil && !busy:
			s.state.markBegun(at)
			return nil
		case err == nil && waited < busyTimeout && wait.Sleep(ctx, max(time.Millisecond, waited/4)):
			continue
		case err == nil:
			err = sarama.ErrConcurrentTransactions
		}
		return fmt.Errorf("begin a transaction of %q: %w", s.opts.ID, err)
	}
}

func (s *slot) close() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	// Ignore errors: a transaction that stays open is ended by the id's next owner, or times out.
	_ = s.endPrevious(ctx)
	_ = s.disconnect(ctx)
}

// Permanent reports whether an error of a Pool will recur until an operator acts.
func Permanent(err error) bool {
	return !isRetriable(err) && !isFenced(err) && !errors.Is(err, sarama.ErrInvalidTxnState)
}
