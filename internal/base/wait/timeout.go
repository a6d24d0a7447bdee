package wait

import (
	"context"
	"errors"
	"sync"
	"time"
)

// WithTimeout is like context.WithTimeout, but its clock stops during PauseTimeouts. The Kafka adapter calls that while a request
// waits for a broker's quota. Use it to detect a broker that does not answer, and never for a limit that others rely on, such as
// a lease or the duration of a stop. The context reports no deadline of its own.
func WithTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	t := &timeout{Context: ctx, outer: timeoutOf(parent), left: d, since: time.Now()}
	t.timer = time.AfterFunc(max(d, time.Nanosecond), func() { cancel(context.DeadlineExceeded) })
	return t, func() {
		cancel(nil)
		t.timer.Stop()
	}
}

// PauseTimeouts stops the clocks of ctx and its ancestors that come from WithTimeout, until resume is called once.
// Pauses may overlap.
func PauseTimeouts(ctx context.Context) (resume func()) {
	innermost := timeoutOf(ctx)
	for t := innermost; t != nil; t = t.outer {
		t.pause()
	}
	return func() {
		for t := innermost; t != nil; t = t.outer {
			t.resume()
		}
	}
}

type timeoutKey struct{}

type timeout struct {
	context.Context //nolint:containedctx // it is a context

	outer *timeout
	timer *time.Timer

	mu     sync.Mutex // guards the fields below
	pauses int
	left   time.Duration
	since  time.Time // when the clock last started
}

func timeoutOf(ctx context.Context) *timeout {
	t, _ := ctx.Value(timeoutKey{}).(*timeout)
	return t
}

func (t *timeout) Value(key any) any {
	if key == (timeoutKey{}) {
		return t
	}
	return t.Context.Value(key)
}

func (t *timeout) Err() error {
	err := t.Context.Err()
	if err != nil && errors.Is(context.Cause(t.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

func (t *timeout) pause() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pauses++
	if t.pauses == 1 {
		t.timer.Stop()
		t.left -= time.Since(t.since)
	}
}

func (t *timeout) resume() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pauses--
	if t.pauses == 0 && t.Err() == nil {
		t.since = time.Now()
		t.timer.Reset(max(t.left, time.Nanosecond))
	}
}
