package cached

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestCacheRefreshesOnDemandAtMostOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		v := New(5*time.Second, time.Second, func(context.Context) (int, error) { reads++; return reads, nil })
		go v.Run(t.Context())
		wait.Sleep(t.Context(), time.Hour)
		require.True(t, v.Get().Loading(), "nothing is read until somebody asks")
		synctest.Wait()
		for range 5 {
			require.Equal(t, Result[int]{Value: 1, At: time.Now()}, v.Get())
			synctest.Wait()
		}

		wait.Sleep(t.Context(), 5*time.Second)
		require.Equal(t, 1, v.Get().Value, "the caller does not wait for the refresh")
		synctest.Wait()
		require.Equal(t, 2, v.Get().Value)

		wait.Sleep(t.Context(), time.Hour)
		require.True(t, v.Get().Loading(), "an old result is not current")
		synctest.Wait()
		require.Equal(t, 3, v.Get().Value)
	})
}

func TestTimedOutReadReplacesCachedValueWithError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		v := New(time.Second, 5*time.Second, func(ctx context.Context) (int, error) {
			if reads++; reads > 1 {
				<-ctx.Done()
			}
			return reads, context.Cause(ctx)
		})
		go v.Run(t.Context())
		for range 6 {
			v.Get()
			wait.Sleep(t.Context(), time.Second)
			synctest.Wait()
		}
		got := v.Get()
		require.ErrorContains(t, got.Err, "no answer within 5s")
		require.Zero(t, got.Value)
		require.Equal(t, 2, reads)
	})
}

func TestAwaitReturnsPreviousResultIfRefreshOutlastsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := 10 * time.Millisecond
		v := New(time.Second, time.Minute, func(ctx context.Context) (time.Duration, error) {
			wait.Sleep(ctx, takes)
			return takes, nil
		})
		go v.Run(t.Context())
		require.Equal(t, takes, v.Await(t.Context(), 50*time.Millisecond).Value)

		wait.Sleep(t.Context(), time.Second)
		takes = 5 * time.Second
		began := time.Now()
		require.Equal(t, 10*time.Millisecond, v.Await(t.Context(), 50*time.Millisecond).Value)
		require.Equal(t, 50*time.Millisecond, time.Since(began))
	})
}
