// Package lookup repeats a lookup until it has an answer. A failed or slow request is no answer, so only a long time without
// progress ends the attempts. Each call of Run owns its state, which the attempts reach through their context.
package lookup

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	// GiveUpAfter is how long a lookup may go without progress. It outlasts the restart of a broker.
	GiveUpAfter = 10 * time.Minute
	// TrustedWait is how long a newly assigned partition waits for a lookup although it has its group's intact commit.
	TrustedWait = 5 * time.Second

	minPause, maxPause = 20 * time.Millisecond, 2 * time.Second
)

var errStalled = fmt.Errorf("no progress for %v", GiveUpAfter)

type stateKey struct{}

type state struct {
	giveUp  *time.Timer
	report  func(error)
	failure atomic.Pointer[error] // the latest
}

// Run calls attempt until it returns nil, ctx ends, or GiveUpAfter passes without a call of Advanced. An attempt should continue
// where the last one stopped. report gets each failure.
func Run(ctx context.Context, attempt func(context.Context) error, report func(error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &state{report: report, giveUp: time.AfterFunc(GiveUpAfter, func() { cancel(errStalled) })}
	defer s.giveUp.Stop()
	ctx = context.WithValue(ctx, stateKey{}, s)
	for tries := 0; ctx.Err() == nil; tries++ {
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		Failed(ctx, err)
		wait.Sleep(ctx, wait.Backoff(minPause, maxPause, tries))
	}
	if last := s.failure.Load(); last != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), *last)
	}
	return context.Cause(ctx)
}

// Advanced tells Run that an attempt has learned something that no earlier one had. Outside Run it does nothing.
func Advanced(ctx context.Context) {
	if s, ok := ctx.Value(stateKey{}).(*state); ok {
		s.giveUp.Reset(GiveUpAfter)
	}
}

// Failed tells Run of a failure that the attempt retries by itself. Outside Run it does nothing.
func Failed(ctx context.Context, err error) {
	if s, ok := ctx.Value(stateKey{}).(*state); ok && ctx.Err() == nil {
		s.failure.Store(&err)
		s.report(err)
	}
}
