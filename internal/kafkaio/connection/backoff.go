package connection

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	minDialBackoff = 50 * time.Millisecond
	// maxDialBackoff is short, because a request to a dead broker waits that long before it can look for another.
	maxDialBackoff = 500 * time.Millisecond
	// failingFor is how long after a failed dial a broker is asked last.
	failingFor = 5 * time.Second
)

// dialBackoff spaces the dials to one address while they fail, however many components want a connection.
type dialBackoff struct {
	mu       sync.Mutex // guards the fields below
	err      error      // of the last dial
	failedAt time.Time
	failures int           // since the last dial that succeeded
	next     time.Time     // the earliest start of the next dial
	changed  chan struct{} // closed and replaced when a dial ends
}

// await returns nil when the caller may dial. If another's dial fails meanwhile, it returns that error: the caller
// thus never gets an outdated failure, and waits for at most one pause and one dial.
func (b *dialBackoff) await(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.changed == nil {
		b.changed = make(chan struct{})
	}
	changed := b.changed
	for b.err != nil && time.Now().Before(b.next) {
		next := b.next
		b.mu.Unlock()
		awaitChange(ctx, changed, next)
		b.mu.Lock()
		if ctx.Err() != nil {
			return ErrAborted
		}
		if b.changed != changed {
			return b.err
		}
	}
	b.postpone()
	return nil
}

// record stores the result of a dial that began at the given time.
func (b *dialBackoff) record(began time.Time, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	if err == nil {
		b.failures = 0
	} else if !began.Before(b.failedAt) || b.failures == 0 { // Dials that ran at the same time count as one.
		b.failures++
		b.failedAt = time.Now()
		b.postpone()
	}
	close(b.changed)
	b.changed = make(chan struct{})
}

// postpone adds jitter, so that the pods of a service do not dial in step.
func (b *dialBackoff) postpone() {
	if b.failures > 0 {
		pause := wait.Backoff(minDialBackoff, maxDialBackoff, b.failures-1)
		b.next = time.Now().Add(pause - rand.N(pause/4+1))
	}
}

func (b *dialBackoff) failing() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err != nil && time.Since(b.failedAt) < failingFor
}
