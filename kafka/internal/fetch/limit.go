package fetch

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// countedFor is how long a response counts against the limit at most. So neither a hung broker nor a reader that keeps a batch
// stops the other partitions. It is longer than copyAfter.
const countedFor = 500 * time.Millisecond

// responseLimit bounds the fetch responses of all brokers that are requested and not released yet. Without it, the pollers could
// fetch a response for every lagging partition before the first is processed.
type responseLimit struct {
	bytes  int64
	free   *semaphore.Weighted
	expiry time.Duration
}

// newResponseLimit returns nil for no limit.
func newResponseLimit(bytes int64) *responseLimit {
	if bytes <= 0 {
		return nil
	}
	return &responseLimit{bytes: bytes, free: semaphore.NewWeighted(bytes), expiry: countedFor}
}

// acquire waits until a response of the given size fits, or ctx ends. The function that it returns may be called repeatedly.
func (l *responseLimit) acquire(ctx context.Context, bytes int64) (release func()) {
	if bytes = min(bytes, l.bytes); l.free.Acquire(ctx, bytes) != nil {
		return func() {}
	}
	once := sync.OnceFunc(func() { l.free.Release(bytes) })
	expiry := time.AfterFunc(l.expiry, once)
	return func() {
		expiry.Stop()
		once()
	}
}
