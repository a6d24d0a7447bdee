package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestOverlappingPausesExtendNestedTimeoutsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		outer, cancel := wait.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		inner, cancel := wait.WithTimeout(outer, 2*time.Second)
		defer cancel()
		require.True(t, wait.Sleep(inner, time.Second))
		time.AfterFunc(5*time.Second, wait.PauseTimeouts(inner))
		time.AfterFunc(10*time.Second, wait.PauseTimeouts(inner))
		<-inner.Done()
		require.Equal(t, 12*time.Second, time.Since(began))
		require.ErrorIs(t, inner.Err(), context.DeadlineExceeded)
		<-outer.Done()
		require.Equal(t, 13*time.Second, time.Since(began))
	})
}

func TestPauseDoesNotExtendAPlainDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		plain, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		ctx, cancel := wait.WithTimeout(plain, time.Second)
		defer cancel()
		defer wait.PauseTimeouts(ctx)()
		<-ctx.Done()
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}
