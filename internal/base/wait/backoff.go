package wait

import (
	"math/rand/v2"
	"time"
)

// Backoff returns first, doubled n times, but at most limit. No n overflows it. n must not be negative.
func Backoff(first, limit time.Duration, n int) time.Duration {
	if first > limit>>n {
		return limit
	}
	return first << n
}

// Jitter returns a random duration in [d/2, d), so that clients that failed together do not retry in step. d must be at least 2 ns.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2) }
