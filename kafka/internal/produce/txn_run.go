package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/forward"
)

const (
	// identityLife is when an identity is renewed. Brokers expire an unused one, by default after a week.
	identityLife = time.Hour
	// recoveryBackoff separates recovery attempts while no call waits.
	recoveryBackoff = time.Second
	// shutdownTimeout bounds the last EndTxn after Close's context has ended.
	shutdownTimeout = time.Second
)

var (
	errTooSlow = errors.New("the transaction took too long")
	errAborted = errors.New("the transaction was aborted")
	errExpired = errors.New("the brokers have aborted the transaction because it took too long")
)

// noIdentity is sent in the first InitProducerId.
var noIdentity = identity{id: -1, epoch: -1, transactional: true}

// txnState records what earlier transactions left behind. ensureReady recovers from it.
type txnState struct {
	timeout time.Duration // of the brokers
	id      identity
	renewed time.Time // when id was
	// stale means that id must be renewed. Renewing after an abort fences delayed requests.
	stale bool
	// open means that the coordinator may have a transaction. since is its start, once confirmed, by the
	// wall clock, which keeps running during a suspend.
	open       bool
	since      time.Time
	committing *pendingCommit
	// fenced is the permanent error, if any.
	fenced error
}

// pendingCommit is a transaction whose commit was requested and has no result yet.
type pendingCommit struct {
	calls     []*txnCall
	unwatch   func() // stops failOnCancel
	began     time.Time
	ambiguous bool // a response was lost, so a later error proves nothing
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

// failOnCancel replies to each call when its context ends, until stop is called.
func failOnCancel(calls []*txnCall, err error) (stop func()) {
	stops := make([]func() bool, len(calls))
	for i, c := range calls {
		stops[i] = context.AfterFunc(c.ctx, func() { c.reply(fmt.Errorf("%w: %w", err, context.Cause(c.ctx))) })
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func (s *txnState) idle() bool { return s.fenced != nil || !s.open && s.committing == nil }

func (s *txnState) needsRenewal() bool { return s.stale || time.Since(s.renewed) > identityLife }

func (s *txnState) markClosed() { s.open, s.since, s.stale = false, time.Time{}, true }

func (t *Transactor) run() {
	defer close(t.done)
	logged := false
	for t.ctx.Err() == nil {
		calls, closed := t.take()
		s := &t.state
		switch {
		case len(calls) > 0:
			for len(calls) > 0 {
				calls = t.runTxn(calls)
			}
		case closed && s.idle():
			return
		case s.idle() && !s.stale, s.fenced != nil:
			t.await(nil)
		default:
			err := t.ensureReady(t.ctx)
			if err != nil && t.ctx.Err() == nil {
				if !logged {
					t.log.Warn("cannot start a transaction, retrying", zap.String("transactional-id", t.opts.ID), zap.Error(err))
				}
				t.await(time.After(recoveryBackoff))
			}
			logged = err != nil
		}
	}
	t.shutdown()
}

func (t *Transactor) await(at <-chan time.Time) {
	select {
	case <-t.wake:
	case <-t.ctx.Done():
	case <-at:
	}
}

// shutdown tries briefly to end the open transaction, then fails the waiting calls.
func (t *Transactor) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = t.endPrevious(ctx) // Close reports a transaction left open
	if e := t.state.committing; e != nil {
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, ErrClosed))
	}
	for calls, _ := t.take(); len(calls) > 0; calls, _ = t.take() {
		for _, c := range calls {
			c.reply(&forward.Error{Class: forward.Transient, Err: ErrClosed})
		}
	}
}

// runTxn runs one transaction and returns the calls to retry because another call failed.
func (t *Transactor) runTxn(calls []*txnCall) (again []*txnCall) {
	began := time.Now()
	ctx, release := t.txnContext(calls)
	err := t.prepare(ctx, calls)
	release()
	if err != nil || slices.ContainsFunc(calls, (*txnCall).failed) || slices.ContainsFunc(calls, (*txnCall).cancelled) {
		return t.abort(calls, err)
	}
	if !t.state.open {
		// Only Own was called, so there is nothing to commit.
		for _, c := range calls {
			c.reply(nil)
		}
		return nil
	}
	t.state.committing = newPendingCommit(calls, began)
	_ = t.commit(t.ctx) // ensureReady retries it
	return nil
}

// txnContext ends with any caller's context, and before the transaction timeout.
func (t *Transactor) txnContext(calls []*txnCall) (ctx context.Context, release func()) {
	ctx, cancel := context.WithTimeoutCause(t.ctx, t.opts.Timeout*3/4, errTooSlow)
	stops := make([]func() bool, len(calls))
	for i, c := range calls {
		stops[i] = context.AfterFunc(c.ctx, cancel)
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}

// prepare does everything but the commit. Errors of single calls go to txnCall.err.
func (t *Transactor) prepare(ctx context.Context, calls []*txnCall) error {
	if err := t.ensureReady(ctx); err != nil {
		return err
	}
	err := t.produce(ctx, calls)
	if err != nil || slices.ContainsFunc(calls, (*txnCall).failed) {
		return err
	}
	// Last, because the group's new owners wait for offsets that are pending.
	return t.sendOffsets(ctx, calls)
}

// produce writes the calls' records. None is in flight when it returns.
func (t *Transactor) produce(ctx context.Context, calls []*txnCall) error {
	d := newDelivery(calls)
	if len(d.records) == 0 {
		return nil
	}
	loop, id := t.producer.loop, t.state.id
	loop.inbox.post(func(time.Time) { loop.beginTxn(id, d.topics) })
	for topic, records := range d.topics {
		t.producer.Produce(topic, records)
	}
	for {
		var err error
		select {
		case <-d.done:
			return d.reportErrors()
		case parts := <-loop.transaction.add:
			var added func(time.Time)
			if added, err = t.addPartitions(ctx, parts); err == nil {
				loop.inbox.post(added)
			}
		case <-ctx.Done():
			err = loop.withQuota(context.Cause(ctx), time.Now())
		}
		if err != nil {
			loop.inbox.post(func(time.Time) { loop.discardTxn(errAborted) })
			<-d.done
			return err
		}
	}
}

// abort fails the calls that caused the abort and returns the others; if none did, all get err.
// Cancelled calls return without waiting, which is safe because runTxn has not requested a commit.
func (t *Transactor) abort(calls []*txnCall, err error) (again []*txnCall) {
	t.metrics.aborted.Inc()
	unwatch := failOnCancel(calls, errAborted)
	if t.state.open {
		if fatal := t.ensureReady(t.ctx); t.state.fenced != nil {
			err = fatal // fencing was the real cause
		}
	}
	unwatch()
	byCaller := slices.ContainsFunc(calls, (*txnCall).failed) || slices.ContainsFunc(calls, (*txnCall).cancelled)
	for _, c := range calls {
		switch {
		case c.cancelled():
			c.reply(fmt.Errorf("%w: %w", errAborted, context.Cause(c.ctx)))
		case c.failed():
			c.reply(c.err)
		case !byCaller:
			c.reply(t.classified(err))
		default:
			again = append(again, c)
		}
	}
	return again
}

// classified returns an error a forward.Class unless it has one.
func (t *Transactor) classified(err error) error {
	if errors.As(err, new(*forward.Error)) {
		return err
	}
	return &forward.Error{Class: classify(err).class, Err: fmt.Errorf("transaction of %q: %w", t.opts.ID, err)}
}

// ensureReady ends the previous transaction and renews the identity if needed.
func (t *Transactor) ensureReady(ctx context.Context) error {
	if err := t.endPrevious(ctx); err != nil {
		return err
	}
	if t.state.needsRenewal() {
		return t.renewIdentity(ctx)
	}
	return nil
}

// endPrevious repeats a requested commit, or else aborts an open transaction.
func (t *Transactor) endPrevious(ctx context.Context) error {
	s := &t.state
	if s.committing != nil {
		if err := t.commit(ctx); err != nil {
			return err
		}
	}
	if s.fenced != nil || !s.open {
		return s.fenced
	}
	if _, err := t.endTxn(ctx, false); err != nil {
		err = t.handleEndError(err)
		if s.open || s.fenced != nil {
			return err
		}
	}
	s.markClosed()
	return nil
}

// commit returns an error only while the outcome is unknown. It never turns into an abort.
func (t *Transactor) commit(ctx context.Context) error {
	s := &t.state
	e := s.committing
	ambiguous, err := t.endTxn(ctx, true)
	e.ambiguous = e.ambiguous || ambiguous
	if err != nil && isRetriable(err) {
		return t.classified(err)
	}
	s.committing = nil
	switch {
	case err == nil:
		// A delayed first attempt must not become part of the next transaction, or end it.
		s.open, s.since, s.stale = false, time.Time{}, t.producer.loop.transaction.repeated.Load()
		t.metrics.committed.Inc()
		t.metrics.seconds.Observe(time.Since(e.began).Seconds())
		e.reply(nil)
	case e.ambiguous:
		// The first attempt may have committed before a takeover, so do not recover as handleEndError does.
		_ = t.fence(err)
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, err))
	default:
		t.metrics.aborted.Inc()
		e.reply(t.handleEndError(err))
	}
	return nil
}
