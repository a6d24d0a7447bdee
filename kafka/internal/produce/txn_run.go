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
	// identityIdle is after how long without a transaction the identity is renewed before
	// the next one: brokers forget an id that is not used for a week, or sooner if told to.
	identityIdle = time.Hour
	// recoveryBackoff is the pause between attempts to clear up when nobody waits for it.
	recoveryBackoff = time.Second
	// shutdownTimeout is how long a transaction is cleared up when the time for the end is over.
	shutdownTimeout = time.Second
)

// Why a transaction was not committed.
var (
	errTooSlow = errors.New("the transaction took too long")
	errAborted = errors.New("the transaction was aborted")
	errExpired = errors.New("the brokers have aborted the transaction because it took too long")
)

// noIdentity is what a producer says that had none before.
var noIdentity = identity{id: -1, epoch: -1, transactional: true}

// txnState is what is left of the transactions so far. Whatever went wrong is noted
// here and put right by ready, before the next transaction or while there is none.
type txnState struct {
	timeout time.Duration // of the brokers
	id      identity
	used    time.Time // when id last served
	// stale says that id has to be renewed before it is used again. After an abort too:
	// what is still on its way under the old epoch is then refused.
	stale bool
	// open says that the coordinator may have a transaction of ours. since is when that
	// began by the wall clock, which goes on while the machine is suspended; zero as long
	// as the coordinator has not confirmed it.
	open  bool
	since time.Time
	// committing is the transaction whose commit was asked for and is not decided; nil: none.
	committing *pendingCommit
	// fenced is why nothing can be written any more; nil: it can.
	fenced error
}

// pendingCommit is a transaction whose commit was asked for.
type pendingCommit struct {
	calls     []*txnCall
	unwatch   func() // ends the answers to those who leave
	began     time.Time
	ambiguous bool // an answer was lost, so a refusal is none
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

// failOnCancel answers those whose context ends, or has ended, until stop is called.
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

// idle says that nothing is left open.
func (s *txnState) idle() bool { return s.fenced != nil || !s.open && s.committing == nil }

// markClosed notes that the coordinator has no transaction of ours. The identity is renewed.
func (s *txnState) markClosed() { s.open, s.since, s.stale = false, time.Time{}, true }

// run is the transactor's goroutine.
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
					t.log.Warn("no transaction can begin", zap.String("transactional-id", t.opts.ID), zap.Error(err))
				}
				t.await(time.After(recoveryBackoff))
			}
			logged = err != nil
		}
	}
	t.shutdown()
}

// await waits for a call, the end, or a time.
func (t *Transactor) await(at <-chan time.Time) {
	select {
	case <-t.wake:
	case <-t.ctx.Done():
	case <-at:
	}
}

// shutdown ends what is open, if that can be done in a moment, and answers whoever waits.
func (t *Transactor) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = t.endPrevious(ctx) // What stays open is in the state.
	if e := t.state.committing; e != nil {
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, ErrClosed))
	}
	for calls, _ := t.take(); len(calls) > 0; calls, _ = t.take() {
		for _, c := range calls {
			c.reply(&forward.Error{Class: forward.Transient, Err: ErrClosed})
		}
	}
}

// runTxn makes one transaction and gives back the calls that failed only because of others.
func (t *Transactor) runTxn(calls []*txnCall) (again []*txnCall) {
	began := time.Now()
	ctx, release := t.txnContext(calls)
	err := t.prepare(ctx, calls)
	release()
	if err != nil || slices.ContainsFunc(calls, (*txnCall).failed) || slices.ContainsFunc(calls, (*txnCall).cancelled) {
		return t.abort(calls, err)
	}
	if !t.state.open {
		// They only wanted the id to be ours (Own). There is nothing to commit.
		for _, c := range calls {
			c.reply(nil)
		}
		return nil
	}
	t.state.committing = newPendingCommit(calls, began)
	_ = t.commit(t.ctx) // Without an answer it is asked for again by ready.
	return nil
}

// txnContext is a context that ends with any caller's, and before the brokers' patience does.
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

// prepare does everything but the commit. Its error concerns the transaction; calls that
// have failed by themselves know it.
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

// produce writes the records of the calls. Afterwards none is on its way.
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
			err = t.addPartitions(ctx, parts)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if err != nil {
			loop.inbox.post(loop.discardTxn)
			<-d.done
			return err
		}
	}
}

// abort aborts a transaction and tells those who are to blame. The others are given back,
// unless nobody is to blame: then all hear what it was. Whoever leaves does not wait for
// the abort. It is certain that nothing of theirs will be committed: round looks for them
// before it asks for that.
func (t *Transactor) abort(calls []*txnCall, err error) (again []*txnCall) {
	t.metrics.aborted.Inc()
	unwatch := failOnCancel(calls, errAborted)
	if t.state.open {
		if fatal := t.ensureReady(t.ctx); t.state.fenced != nil {
			err = fatal // It was the reason, whatever it looked like.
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

// classified gives an error a class, unless it has one. What is fatal has: see replaced.
func (t *Transactor) classified(err error) error {
	if errors.As(err, new(*forward.Error)) {
		return err
	}
	return &forward.Error{Class: classify(err).class, Err: fmt.Errorf("transaction of %q: %w", t.opts.ID, err)}
}

// ensureReady makes sure that a transaction can begin: the one before is over, and the identity
// is good.
func (t *Transactor) ensureReady(ctx context.Context) error {
	if err := t.endPrevious(ctx); err != nil {
		return err
	}
	if s := &t.state; s.stale || time.Since(s.used) > identityIdle {
		return t.renewIdentity(ctx)
	}
	return nil
}

// endPrevious ends the transaction before: a commit that was asked for is asked for again, and
// what was not to be committed is aborted.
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

// commit asks for the commit. The error says that there is no answer yet; a missing answer
// is never taken for a no.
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
		s.open, s.since, s.used = false, time.Time{}, time.Now()
		t.metrics.committed.Inc()
		t.metrics.seconds.Observe(time.Since(e.began).Seconds())
		e.reply(nil)
	case e.ambiguous:
		// It may have been committed the first time, and somebody have begun with the id since.
		// So we do not try to go on with it, as refused would.
		_ = t.fence(err)
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, err))
	default:
		t.metrics.aborted.Inc()
		e.reply(t.handleEndError(err))
	}
	return nil
}
