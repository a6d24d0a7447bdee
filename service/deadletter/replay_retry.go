package deadletter

import (
	"context"
	"errors"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
)

// replayBackoff returns the pause before a replay repeats a call to Kafka or the store.
func replayBackoff(tries int) time.Duration {
	return wait.Backoff(50*time.Millisecond, 2*time.Second, tries)
}

// retry repeats call while its error is retriable, for at most ReplayerOptions.Patience.
func (r *Replayer) retry(ctx context.Context, retriable func(error) bool, call func(context.Context) error) error {
	began := time.Now()
	for tries := 0; ; tries++ {
		err := call(ctx)
		if err == nil || !retriable(err) {
			return err
		}
		if time.Since(began) > r.opts.Patience || !wait.Sleep(ctx, replayBackoff(tries)) {
			return err
		}
	}
}

// isRetriable reports whether a Producer's call may succeed if it is repeated as it is.
func isRetriable(err error) bool {
	final := []error{ErrReplaced, ErrInDoubt, ErrStuck, ErrNoTopic, ErrUnverifiable}
	return !slices.ContainsFunc(final, func(e error) bool { return errors.Is(err, e) })
}

// retryStore repeats call while the store is unavailable or its statements time out.
func (r *Replayer) retryStore(ctx context.Context, call func(context.Context) error) error {
	return r.retry(ctx, func(err error) bool { return errors.Is(err, ErrUnavailable) || isStatementTimeout(err) }, call)
}

// retryTimeouts repeats call while the store's statements time out. It is for the calls before a replay runs, which wait for a
// lock but report an outage at once.
func retryTimeouts[T any](ctx context.Context, r *Replayer, call func() (T, error)) (result T, err error) {
	err = r.retry(ctx, isStatementTimeout, func(context.Context) (err error) {
		result, err = call()
		return err
	})
	return result, err
}

// isStatementTimeout reports whether the database cancelled a statement, and so wrote nothing. That is not ErrUnavailable,
// because ingest must split a write that takes too long, and would instead repeat it forever.
func isStatementTimeout(err error) bool {
	return errors.As(err, new(interface{ StatementTimeout() }))
}
