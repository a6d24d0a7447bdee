package wait_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for _, limit := range []time.Duration{time.Millisecond, 160*time.Millisecond - 1, 160 * time.Millisecond, time.Second, time.Hour} {
		want := min(20*time.Millisecond, limit)
		for n := range 100 {
			require.Equal(t, want, wait.Backoff(20*time.Millisecond, limit, n), "limit %v, n %d", limit, n)
			want = min(2*want, limit)
		}
		require.Equal(t, limit, wait.Backoff(20*time.Millisecond, limit, math.MaxInt))
	}
}

func TestJitterStaysInTheUpperHalf(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[wait.Jitter(6)] = true
	}
	require.Equal(t, map[time.Duration]bool{3: true, 4: true, 5: true}, seen)
}
