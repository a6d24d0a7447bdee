package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// identityLife is how long a producer epoch is used before it is renewed. Brokers expire an unused
// transactional id, by default after a week.
const identityLife = time.Hour

var errExpired = errors.New("the brokers have aborted the transaction because it took too long")

// txnDriver speaks the transaction protocol for one transactional id, and recovers from failed transactions. It has no
// goroutine: the goroutine that runs the transaction calls its methods.
type txnDriver struct {
	opts     TransactorOptions
	metrics  *txnMetrics
	producer *Producer

	handle      *connection.Handle
	coordinator *connection.Coordinator            // transaction coordinator
	groups      map[string]*connection.Coordinator // group coordinators, by group id

	state txnState
}

// newTxnDriver returns a driver for the producer and makes that producer transactional. Its event loop must not have started.
func newTxnDriver(o TransactorOptions, records *Producer, m *txnMetrics) *txnDriver {
	records.loop.transaction = newLoopTxn(o.ID, records.loop.brokers)
	d := &txnDriver{
		opts: o, metrics: m, producer: records,
		handle: o.Open(connection.Delivery), groups: make(map[string]*connection.Coordinator),
		state: txnState{timeout: o.Timeout, id: noIdentity, stale: true},
	}
	d.coordinator = &connection.Coordinator{Handle: d.handle, Kind: sarama.CoordinatorTransaction, Key: o.ID}
	return d
}

// noIdentity is the producer id and epoch of the first InitProducerId request.
var noIdentity = identity{id: -1, epoch: -1, transactional: true}

// txnState is what this process knows about one transactional id: its producer id and epoch, and any unfinished transaction.
type txnState struct {
	timeout time.Duration // transaction timeout that the brokers enforce
	id      identity
	renewed time.Time // when id was last renewed
	// stale means that the producer epoch must be bumped before the next transaction, for example so that brokers reject delayed
	// requests of an aborted one.
	stale bool
	// open means that the coordinator may have an open transaction.
	// since is when that transaction began, or zero until the coordinator confirms it. It is wall-clock time, because the
	// transaction timeout keeps running while this machine is suspended.
	open       bool
	since      time.Time
	committing *pendingCommit
	// fenced is the permanent error after another producer has taken the transactional id, or nil.
	fenced error
}

func (s *txnState) idle() bool { return s.fenced != nil || !s.open && s.committing == nil }

func (s *txnState) needsRenewal() bool { return s.stale || time.Since(s.renewed) > identityLife }

func (s *txnState) markClosed() {
	s.open = false
	s.since = time.Time{}
	s.stale = true
}

func (s *txnState) markBegun(at time.Time) {
	if s.since.IsZero() {
		s.since = at.Round(0)
	}
}

// expired reports whether the brokers may have timed the transaction out.
func (s *txnState) expired(now time.Time) bool {
	return !s.since.IsZero() && now.Round(0).Sub(s.since) >= s.timeout
}

// pendingCommit is a transaction whose commit was requested and has no result yet.
type pendingCommit struct {
	calls     []*txnCall
	unwatch   func() // stops watching the callers' contexts for cancellation
	began     time.Time
	ambiguous bool // a response was lost, so the commit may have succeeded
}

func newPendingCommit(calls []*txnCall, began time.Time) *pendingCommit {
	return &pendingCommit{calls: calls, began: began, unwatch: failOnCancel(calls, ErrInDoubt)}
}

func (e *pendingCommit) reply(err error) {
	e.unwatch()
	for _, c := range e.calls {
		c.reply(err)
	}
}

func (d *txnDriver) classified(err error) error {
	if errors.As(err, new(*kafkaio.Error)) {
		return err
	}
	return &kafkaio.Error{Class: classify(err).class, Err: fmt.Errorf("transaction of %q: %w", d.opts.ID, err)}
}

// ensureReady ends the previous transaction and renews the producer epoch if needed.
func (d *txnDriver) ensureReady(ctx context.Context) error {
	if err := d.endPrevious(ctx); err != nil {
		return err
	}
	if d.state.needsRenewal() {
		return d.renewIdentity(ctx)
	}
	return nil
}

// endPrevious ends an unfinished transaction: it repeats the commit if one was requested, and otherwise aborts.
func (d *txnDriver) endPrevious(ctx context.Context) error {
	s := &d.state
	if s.committing != nil {
		if err := d.commit(ctx); err != nil {
			return err
		}
	}
	if s.fenced != nil || !s.open {
		return s.fenced
	}
	if _, err := d.endTxn(ctx, false); err != nil {
		err = d.handleEndError(err)
		if s.open || s.fenced != nil {
			return err
		}
	}
	s.markClosed()
	return nil
}

// commit sends EndTxn for the pending commit. Once the outcome is known, it passes that to the goroutines that wait for the
// transaction. It returns an error only while the outcome is unknown; the caller must then try again, never abort.
func (d *txnDriver) commit(ctx context.Context) error {
	s := &d.state
	e := s.committing
	ambiguous, err := d.endTxn(ctx, true)
	e.ambiguous = e.ambiguous || ambiguous
	if err != nil && isRetriable(err) {
		return d.classified(err)
	}
	s.committing = nil
	switch {
	case err == nil:
		s.open = false
		s.since = time.Time{}
		// If any request of this transaction was resent, mark the epoch for renewal. Otherwise a delayed first attempt could
		// arrive later and be accepted as part of the next transaction.
		s.stale = d.producer.loop.transaction.repeated.Load()
		d.metrics.committed.Inc()
		d.metrics.seconds.Observe(time.Since(e.began).Seconds())
		e.reply(nil)
	case e.ambiguous:
		// The retry was rejected, but an earlier EndTxn may have committed before another producer took the transactional id.
		// The outcome cannot be learned, so fail this producer permanently.
		_ = d.fence(err)
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, err))
	default:
		d.metrics.aborted.Inc()
		e.reply(d.handleEndError(err))
	}
	return nil
}

func (d *txnDriver) handleEndError(err error) error {
	s := &d.state
	switch {
	case errors.Is(err, sarama.ErrInvalidTxnState), errors.Is(err, sarama.ErrInvalidProducerIDMapping), errors.Is(err, sarama.ErrUnknownProducerID):
		// The transaction or the producer id no longer exists. If another producer took over, the next InitProducerId will fail.
		s.markClosed()
	case isFenced(err) && s.expired(time.Now()):
		// Either the transaction timed out (the broker bumped the epoch by one) or another producer took the id (bumped by two).
		// Assume a timeout. If that is wrong, the next InitProducerId fails.
		s.id.epoch++
		s.markClosed()
		return d.classified(fmt.Errorf("%w: %w", errExpired, err))
	case isFenced(err):
		return d.fence(err)
	}
	return d.classified(err)
}

// fence fails the transactor permanently, because another producer has taken over its transactional id.
func (d *txnDriver) fence(err error) error {
	s := &d.state
	s.markClosed()
	s.fenced = &kafkaio.Error{Class: kafkaio.Fatal, Err: fmt.Errorf("transactional id %q: %w: %w", d.opts.ID, ErrReplaced, err)}
	return s.fenced
}

func (d *txnDriver) disconnect(ctx context.Context) error {
	err := d.producer.Close(ctx)
	d.handle.Close()
	if d.state.open {
		err = errors.Join(err, fmt.Errorf("close transactor: a transaction of %q may still be open", d.opts.ID))
	}
	return err
}
