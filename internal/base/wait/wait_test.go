package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestSleepReturnsEarlyWhenContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()

		require.True(t, wait.Sleep(ctx, time.Second))
		require.Equal(t, time.Second, time.Since(start))
		require.False(t, wait.Sleep(ctx, time.Hour))
		require.Equal(t, 3*time.Second, time.Since(start))
	})
}

func TestTimerResetToZeroReturnsChannelThatIsAlreadyReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, timer := time.Now(), time.NewTimer(time.Hour)
		<-wait.Reset(timer, time.Second)
		<-wait.Reset(timer, 0)
		require.Equal(t, time.Second, time.Since(start))
		require.NotEqual(t, timer.C, wait.Reset(timer, 0))
	})
}
