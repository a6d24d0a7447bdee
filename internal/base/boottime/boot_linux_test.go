package boottime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBootTimeCountsSuspendAndNeverGoesBack(t *testing.T) {
	var monotonic, suspended, paused, stepped time.Duration
	calls := 0
	c := bootClock{kernel: func() (time.Duration, time.Duration) {
		calls++
		return monotonic + suspended, monotonic + paused
	}}
	read := func(after time.Duration) time.Duration {
		monotonic += after
		return c.at(monotonic, monotonic+suspended+stepped)
	}

	require.Equal(t, time.Millisecond, read(time.Millisecond))
	require.Equal(t, 2*time.Millisecond, read(time.Millisecond))
	require.Equal(t, 1, calls)

	suspended = time.Hour
	require.Equal(t, monotonic+time.Hour, read(0), "the first reading after a suspend")
	stepped, paused = time.Minute, time.Second
	require.Equal(t, monotonic+time.Hour, read(0), "a step of the wall clock, and a pause while the kernel is asked")

	suspended, stepped, paused = 2*time.Hour, stepped-time.Hour, 0
	got := read(bootRefresh)
	require.Equal(t, monotonic+2*time.Hour, got, "a suspend that the wall clock does not show")
}

func TestBootTimeMatchesKernelClock(t *testing.T) {
	before, _ := kernelBootTime()
	got := Now()
	after, _ := kernelBootTime()
	require.Positive(t, before)
	require.Greater(t, got, before-time.Minute)
	require.LessOrEqual(t, got, after)
}
