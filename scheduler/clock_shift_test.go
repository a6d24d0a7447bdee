package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShiftingTheClockIsNoJump(t *testing.T) {
	machine := time.UnixMilli(1_800_000_000_000)
	var ahead time.Duration
	c := NewClock(func() time.Time { return machine }, func() time.Duration { return 0 }, time.Minute, JumpHold)
	c.Shift(func(t time.Time) time.Time { return t.Add(ahead) })

	ahead = 30 * 24 * time.Hour
	now, _, jumps := c.read()
	c.observeBroker(now, 0)

	require.Equal(t, machine.Add(ahead), now)
	require.Zero(t, jumps)
	require.Empty(t, c.degradations())
}
