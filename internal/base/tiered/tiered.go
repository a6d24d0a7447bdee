// Package tiered has what the Kafka adapter and its callers share about reads from tiered storage. It has no state.
package tiered

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/base/wait"
)

// ErrWithheld is an empty answer without an error code. A broker gives it if a remote read times out, or while all its consumers
// together are over the quota for remote reads (KIP-956).
var ErrWithheld = errors.New("the broker returned no records although the log has some; if the topic is tiered, check the remote storage, " +
	"the broker's remote.fetch.max.wait.ms and its quota remote.log.manager.fetch.max.bytes.per.second")

// RetryFor is how long a search tries again after ErrWithheld. It spans several of the quota's windows, which are 11 s by default.
const RetryFor = time.Minute

// RetryPause is the longest wait between two attempts. The quota goes to whoever asks first, and other consumers ask every 500 ms.
const RetryPause = 250 * time.Millisecond

// Retry calls read, and again for up to RetryFor while it returns ErrWithheld. If ctx ends meanwhile, the error has both causes.
func Retry(ctx context.Context, read func() error) error {
	deadline := time.Now().Add(RetryFor)
	err := read()
	for errors.Is(err, ErrWithheld) && time.Now().Before(deadline) {
		if wait.Sleep(ctx, RetryPause) {
			err = read()
		}
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), ErrWithheld)
		}
	}
	return err
}
