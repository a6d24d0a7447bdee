package connection

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestFailingAddressGetsFewDialsHoweverManyWant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var b dialBackoff
		var dials, longest atomic.Int64
		var components sync.WaitGroup
		for range 50 {
			components.Go(func() {
				for wait.Sleep(ctx, time.Millisecond) {
					began := time.Now()
					if b.await(ctx) == nil {
						dials.Add(1)
						b.record(time.Now(), syscall.ECONNREFUSED)
					}
					longest.Store(max(longest.Load(), int64(time.Since(began))))
				}
			})
		}
		components.Wait()
		require.InDelta(t, 160, dials.Load(), 45, "dials in a minute")
		require.LessOrEqual(t, time.Duration(longest.Load()), maxDialBackoff)
	})
}

func TestWaitingDialGetsTheNextResultAndNoOlderOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b dialBackoff
		require.NoError(t, b.await(t.Context()))
		b.record(time.Now(), syscall.ECONNREFUSED)
		require.NoError(t, b.await(t.Context()), "the first waiter dials itself")

		result := make(chan error)
		go func() { result <- b.await(t.Context()) }()
		synctest.Wait()
		b.record(time.Now(), syscall.ECONNRESET)
		require.Equal(t, syscall.ECONNRESET, <-result)

		go func() { result <- b.await(t.Context()) }()
		synctest.Wait()
		began := time.Now()
		b.record(began, nil)
		require.NoError(t, <-result)
		require.Zero(t, time.Since(began), "a success ends the backoff")
	})
}
