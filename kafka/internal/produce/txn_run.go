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
	// resolvePause is the pause between attempts to clear up when nobody waits for it.
	resolvePause = time.Second
	// lastPatience is how long a transaction is cleared up when the time for the end is over.
	lastPatience = time.Second
)

// Why a transaction was not committed.
var (
	errTooSlow = errors.New("the transaction took too long")
	errAborted = errors.New("the transaction was aborted")
	errExpired = errors.New("the brokers have aborted the transaction because it took too long")
)

// noIdentity is what a producer says that had none before.
var noIdentity = produceIdentity{id: -1, epoch: -1, transactional: true}

// transactState is what is left of the transactions so far. Whatever went wrong is noted
// here and put right by ready, before the next transaction or while there is none.
type transactState struct {
	timeout time.Duration // of the brokers
	id      produceIdentity
	used    time.Time // when id last served
	// stale says that id has to be renewed before it is used again. After an abort too:
	// what is still on its way under the old epoch is then refused.
	stale bool
	// open says that the coordinator may have a transaction of ours. since is when that
	// began by the wall clock, which goes on while the machine is suspended; zero as long
	// as the coordinator has not confirmed it.
	open  bool
	since time.Time
	// ending is the transaction whose commit was asked for and is not decided; nil: none.
	ending *transactEnding
	// fenced is why nothing can be written any more; nil: it can.
	fenced error
}

// transactEnding is a transaction whose commit was asked for.
type transactEnding struct {
	calls []*transactCall
	stay  func() // ends the answers to those who leave
	began time.Time
	lost  bool // an answer was lost, so a refusal is none
}

func newTransactEnding(calls []*transactCall, began time.Time) *transactEnding {
	return &transactEnding{calls: calls, began: began, stay: whoLeaves(calls, ErrInDoubt)}
}

func (e *transactEnding) answer(err error) {
	e.stay()
	for _, c := range e.calls {
		c.answer(err)
	}
}

// whoLeaves answers those whose context ends, or has ended, until stop is called.
func whoLeaves(calls []*transactCall, err error) (stop func()) {
	stops := make([]func() bool, len(calls))
	for i, c := range calls {
		stops[i] = context.AfterFunc(c.ctx, func() { c.answer(fmt.Errorf("%w: %w", err, context.Cause(c.ctx))) })
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// clear says that nothing is left open.
func (s *transactState) clear() bool { return s.fenced != nil || !s.open && s.ending == nil }

// closed notes that the coordinator has no transaction of ours. The identity is renewed.
func (s *transactState) closed() { s.open, s.since, s.stale = false, time.Time{}, true }

// run is the transactor's goroutine.
func (t *Transactor) run() {
	defer close(t.over)
	told := false
	for t.life.Err() == nil {
		calls, closed := t.take()
		s := &t.state
		switch {
		case len(calls) > 0:
			for len(calls) > 0 {
				calls = t.round(calls)
			}
		case closed && s.clear():
			return
		case s.clear() && !s.stale, s.fenced != nil:
			t.await(nil)
		default:
			err := t.ready(t.life)
			if err != nil && t.life.Err() == nil {
				if !told {
					t.log.Warn("no transaction can begin", zap.String("transactional-id", t.opts.ID), zap.Error(err))
				}
				t.await(time.After(resolvePause))
			}
			told = err != nil
		}
	}
	t.leave()
}

// await waits for a call, the end, or a time.
func (t *Transactor) await(at <-chan time.Time) {
	select {
	case <-t.wake:
	case <-t.life.Done():
	case <-at:
	}
}

// leave ends what is open, if that can be done in a moment, and answers whoever waits.
func (t *Transactor) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), lastPatience)
	defer cancel()
	_ = t.resolve(ctx) // What stays open is in the state.
	if e := t.state.ending; e != nil {
		e.answer(fmt.Errorf("%w: %w", ErrInDoubt, ErrClosed))
	}
	for calls, _ := t.take(); len(calls) > 0; calls, _ = t.take() {
		for _, c := range calls {
			c.answer(&forward.Error{Class: forward.Transient, Err: ErrClosed})
		}
	}
}

// round makes one transaction and gives back the calls that failed only because of others.
func (t *Transactor) round(calls []*transactCall) (again []*transactCall) {
	began := time.Now()
	ctx, release := t.bound(calls)
	err := t.prepare(ctx, calls)
	release()
	if err != nil || slices.ContainsFunc(calls, (*transactCall).failed) || slices.ContainsFunc(calls, (*transactCall).left) {
		return t.giveUp(calls, err)
	}
	if !t.state.open {
		// They only wanted the id to be ours (Own). There is nothing to commit.
		for _, c := range calls {
			c.answer(nil)
		}
		return nil
	}
	t.state.ending = newTransactEnding(calls, began)
	_ = t.finish(t.life) // Without an answer it is asked for again by ready.
	return nil
}

// bound is a context that ends with any caller's, and before the brokers' patience does.
func (t *Transactor) bound(calls []*transactCall) (ctx context.Context, release func()) {
	ctx, cancel := context.WithTimeoutCause(t.life, t.opts.Timeout*3/4, errTooSlow)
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
func (t *Transactor) prepare(ctx context.Context, calls []*transactCall) error {
	if err := t.ready(ctx); err != nil {
		return err
	}
	err := t.produce(ctx, calls)
	if err != nil || slices.ContainsFunc(calls, (*transactCall).failed) {
		return err
	}
	// Last, because the group's new owners wait for offsets that are pending.
	return t.storeOffsets(ctx, calls)
}

// produce writes the records of the calls. Afterwards none is on its way.
func (t *Transactor) produce(ctx context.Context, calls []*transactCall) error {
	d := newDelivery(calls)
	if len(d.records) == 0 {
		return nil
	}
	loop, id := t.records.loop, t.state.id
	loop.inbox.post(func(time.Time) { loop.begin(id, d.topics) })
	for topic, records := range d.topics {
		t.records.Produce(topic, records)
	}
	for {
		var err error
		select {
		case <-d.done:
			return d.blame()
		case parts := <-loop.transaction.enlist:
			err = t.enlist(ctx, parts)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if err != nil {
			loop.inbox.post(loop.discard)
			<-d.done
			return err
		}
	}
}

// giveUp aborts a transaction and tells those who are to blame. The others are given back,
// unless nobody is to blame: then all hear what it was. Whoever leaves does not wait for
// the abort. It is certain that nothing of theirs will be committed: round looks for them
// before it asks for that.
func (t *Transactor) giveUp(calls []*transactCall, err error) (again []*transactCall) {
	t.metrics.aborted.Inc()
	stay := whoLeaves(calls, errAborted)
	if t.state.open {
		if fatal := t.ready(t.life); t.state.fenced != nil {
			err = fatal // It was the reason, whatever it looked like.
		}
	}
	stay()
	blamed := slices.ContainsFunc(calls, (*transactCall).failed) || slices.ContainsFunc(calls, (*transactCall).left)
	for _, c := range calls {
		switch {
		case c.left():
			c.answer(fmt.Errorf("%w: %w", errAborted, context.Cause(c.ctx)))
		case c.failed():
			c.answer(c.err)
		case !blamed:
			c.answer(t.failure(err))
		default:
			again = append(again, c)
		}
	}
	return again
}

// failure gives an error a class, unless it has one. What is fatal has: see replaced.
func (t *Transactor) failure(err error) error {
	if errors.As(err, new(*forward.Error)) {
		return err
	}
	return &forward.Error{Class: classify(err).class, Err: fmt.Errorf("transaction of %q: %w", t.opts.ID, err)}
}

// ready makes sure that a transaction can begin: the one before is over, and the identity
// is good.
func (t *Transactor) ready(ctx context.Context) error {
	if err := t.resolve(ctx); err != nil {
		return err
	}
	if s := &t.state; s.stale || time.Since(s.used) > identityIdle {
		return t.renew(ctx)
	}
	return nil
}

// resolve ends the transaction before: a commit that was asked for is asked for again, and
// what was not to be committed is aborted.
func (t *Transactor) resolve(ctx context.Context) error {
	s := &t.state
	if s.ending != nil {
		if err := t.finish(ctx); err != nil {
			return err
		}
	}
	if s.fenced != nil || !s.open {
		return s.fenced
	}
	if _, err := t.end(ctx, false); err != nil {
		err = t.refused(err)
		if s.open || s.fenced != nil {
			return err
		}
	}
	s.closed()
	return nil
}

// finish asks for the commit. The error says that there is no answer yet; a missing answer
// is never taken for a no.
func (t *Transactor) finish(ctx context.Context) error {
	s := &t.state
	e := s.ending
	lost, err := t.end(ctx, true)
	e.lost = e.lost || lost
	if err != nil && passes(err) {
		return t.failure(err)
	}
	s.ending = nil
	switch {
	case err == nil:
		s.open, s.since, s.used = false, time.Time{}, time.Now()
		t.metrics.committed.Inc()
		t.metrics.seconds.Observe(time.Since(e.began).Seconds())
		e.answer(nil)
	case e.lost:
		// It may have been committed the first time, and somebody have begun with the id since.
		// So we do not try to go on with it, as refused would.
		_ = t.replaced(err)
		e.answer(fmt.Errorf("%w: %w", ErrInDoubt, err))
	default:
		t.metrics.aborted.Inc()
		e.answer(t.refused(err))
	}
	return nil
}
