package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
)

const (
	// recoveryBackoff is the pause between attempts to recover a transactional id while no Transact call is waiting.
	recoveryBackoff = time.Second
	// shutdownTimeout bounds the last EndTxn after Close's context has ended.
	shutdownTimeout = time.Second
)

var (
	errTooSlow = errors.New("the transaction took too long")
	errAborted = errors.New("the transaction was aborted")
)

// failOnCancel fails each Transact call with err as soon as that call's context ends, until stop is called.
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
	_ = t.endPrevious(ctx) // Close reports a transaction that stays open.
	if e := t.state.committing; e != nil {
		e.reply(fmt.Errorf("%w: %w", ErrInDoubt, ErrClosed))
	}
	for calls, _ := t.take(); len(calls) > 0; calls, _ = t.take() {
		for _, c := range calls {
			c.reply(&kafkaio.Error{Class: kafkaio.Transient, Err: ErrClosed})
		}
	}
}

// runTxn runs one transaction. If some of its Transact calls made it abort, it returns the other calls for a retry.
func (t *Transactor) runTxn(calls []*txnCall) (again []*txnCall) {
	began := time.Now()
	ctx, release := t.txnContext(calls)
	err := t.prepare(ctx, calls)
	release()
	if err != nil || slices.ContainsFunc(calls, (*txnCall).failed) || slices.ContainsFunc(calls, (*txnCall).cancelled) {
		return t.abort(calls, err)
	}
	if !t.state.open {
		// No transaction was opened, because there were no records or offsets, as in Transactor.Own. There is nothing to commit.
		for _, c := range calls {
			c.reply(nil)
		}
		return nil
	}
	t.state.committing = newPendingCommit(calls, began)
	_ = t.commit(t.ctx) // If the outcome is unknown, Transactor.run sends the commit again.
	return nil
}

// txnContext returns a context that ends when any caller's context ends, or shortly before the transaction
// timeout.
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

// prepare writes the records and offsets of the Transact calls without committing. A single call's error goes to txnCall.err.
func (t *Transactor) prepare(ctx context.Context, calls []*txnCall) error {
	if err := t.ensureReady(ctx); err != nil {
		return err
	}
	err := t.produce(ctx, calls)
	if err != nil || slices.ContainsFunc(calls, (*txnCall).failed) {
		return err
	}
	// Send the offsets last: while an offset is pending in a transaction, a new owner of its partition cannot read it.
	return t.sendOffsets(ctx, calls)
}

// produce writes the records of the Transact calls. No record is in flight when it returns.
func (t *Transactor) produce(ctx context.Context, calls []*txnCall) error {
	d := newDelivery(calls)
	if len(d.records) == 0 {
		return nil
	}
	loop := t.producer.loop
	id := t.state.id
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

// abort aborts the transaction. It fails the Transact calls that caused the abort, and returns the other calls for a retry. If
// no call caused it, all fail with err.
// A cancelled call gets its reply without waiting for the abort, because its records can no longer be committed.
func (t *Transactor) abort(calls []*txnCall, err error) (again []*txnCall) {
	t.metrics.aborted.Inc()
	unwatch := failOnCancel(calls, errAborted)
	if t.state.open {
		fatal := t.ensureReady(t.ctx)
		if t.state.fenced != nil {
			err = fatal // Another producer took the id over, which is the real cause.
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

func (t *Transactor) sendOffsets(ctx context.Context, calls []*txnCall) error {
	sessions := make(map[membership][]*txnCall)
	for _, c := range calls {
		if len(c.offsets) > 0 {
			sessions[c.session] = append(sessions[c.session], c)
		}
	}
	for s, of := range sessions {
		at := time.Now()
		t.state.open = true
		_, err := t.send(ctx, t.coordinator, t.addGroup(s.group))
		if errors.Is(err, sarama.ErrGroupAuthorizationFailed) || errors.Is(err, sarama.ErrInvalidGroupId) {
			for _, c := range of {
				c.err = groupError(s.group, err)
			}
			continue
		}
		if err == nil {
			t.state.markBegun(at)
			err = t.sendMemberOffsets(ctx, s, of)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendMemberOffsets adds one group member's offsets to the transaction. A rejected offset fails only its own Transact call.
func (t *Transactor) sendMemberOffsets(ctx context.Context, s membership, calls []*txnCall) error {
	var offsets []txnOffset
	for _, c := range calls {
		offsets = append(offsets, c.offsets...)
	}
	codes, err := t.commitOffsets(ctx, s, offsets)
	if err == nil || isFenced(err) || ctx.Err() != nil {
		return err
	}
	for _, c := range calls {
		c.err = c.offsetsError(codes, err)
	}
	return nil
}
