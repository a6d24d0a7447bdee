package fetch

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// countedFor is the longest that a fetch response counts against the memory limit. Without this expiry, a hung broker or a stuck
// reader would stop the fetches of all other partitions.
// It exceeds copyAfter, the time after which an unread batch is copied and its response freed anyway.
const countedFor = 500 * time.Millisecond

// responseLimit limits the total bytes of fetch responses, across all brokers, from the request until the response is
// released. Without it, a response for every lagging partition could pile up in memory before the first one is processed.
type responseLimit struct {
	bytes  int64
	free   *semaphore.Weighted
	expiry time.Duration
}

// newResponseLimit returns a limit of the given number of bytes, or nil (no limit) if bytes is not positive.
func newResponseLimit(bytes int64) *responseLimit {
	if bytes <= 0 {
		return nil
	}
	return &responseLimit{bytes: bytes, free: semaphore.NewWeighted(bytes), expiry: countedFor}
}

// acquire waits until a response of the given size fits within the limit, or ctx ends. The returned function gives the bytes
// back; calling it more than once is harmless.
func (l *responseLimit) acquire(ctx context.Context, bytes int64) (release func()) {
	bytes = min(bytes, l.bytes)
	if l.free.Acquire(ctx, bytes) != nil {
		return func() {}
	}
	once := sync.OnceFunc(func() { l.free.Release(bytes) })
	expiry := time.AfterFunc(l.expiry, once)
	return func() {
		expiry.Stop()
		once()
	}
}
