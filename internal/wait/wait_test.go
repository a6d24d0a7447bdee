package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/wait"
)

func TestSleepEndsWithTheDurationOrTheContext(t *testing.T) {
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
