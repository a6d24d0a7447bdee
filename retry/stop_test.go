package retry

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestRebalanceDuringShutdownAwaitsHandlers(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow", "next")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 15*time.Second, &ended))
		s.join(0)
		after(time.Second)
		stopped := make(chan struct{})
		go func() { defer close(stopped); s.stop() }()
		after(time.Second)
		start := time.Now()
		s.release(2 * time.Second)
		require.GreaterOrEqual(t, time.Since(start), 2*time.Second)
		s.join(0)
		<-stopped
		require.Equal(t, "done", ended.Load())
		require.Equal(t, []string{"orders/0/0"}, s.called(), "nothing is begun in a stop")
		require.Equal(t, int64(1), k.committed("orders", 0))
	})
}

func TestShutdownDuringRebalanceAwaitsHandlers(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow", "next")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 4*time.Second, &ended))
		s.join(0)
		after(time.Second)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			<-time.After(time.Second)
			s.stop()
		}()
		s.release(5 * time.Second)
		require.Equal(t, "done", ended.Load(), "the rebalance waits as it does without a stop")
		require.Equal(t, int64(1), k.committed("orders", 0))
		s.join(0)
		<-stopped
		require.Equal(t, []string{"orders/0/0"}, s.called())
	})
}

func TestShutdownAwaitsRebalanceBeforeWritingRetry(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "bad", "next")
		o := options()
		o.QuickAttempts = 1
		s := k.start(o, func(context.Context, *delay.Record) error {
			<-time.After(5 * time.Second)
			return errDown
		})
		s.join(0)
		after(time.Second)
		s.release(time.Second)
		s.c.Quiesce(t.Context())
		stopped := make(chan struct{})
		go func() { defer close(stopped); s.stop() }()
		after(6 * time.Second)
		require.Empty(t, k.in("orders-retry"), "the partition may be another's until the group says whose it is")
		s.join(0)
		<-stopped
		require.Len(t, k.in("orders-retry"), 1)
		require.Equal(t, int64(1), k.committed("orders", 0))
	})
}

func TestNoHandlerStartsAfterStop(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		s := k.start(options(), nil)
		k.append("orders", 0, "a")
		s.join(0)
		after(2 * time.Second)
		s.c.Drain(t.Context())
		s.release(time.Second) // every generation ends with a Release
		k.append("orders", 0, "b")
		after(3 * time.Second)
		require.Equal(t, []string{"orders/0/0"}, s.called())
		s.stop()
	})
}

func TestStopAwaitsHandlersOfRevokedPartitions(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		var tidied atomic.Bool
		s := k.start(options(), func(ctx context.Context, _ *delay.Record) error {
			<-ctx.Done()
			<-time.After(3 * time.Second)
			tidied.Store(true)
			return ctx.Err()
		})
		s.join(0)
		after(time.Second)
		s.join() // the partition moved to another member
		s.stop()
		require.True(t, tidied.Load())
	})
}

func TestStopAfterRevokeCancelsHandlerAndReturnsAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "slow")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 20*time.Second, &ended))
		s.join(0)
		after(5 * time.Millisecond)
		s.c.Revoke()
		start := time.Now()
		s.stop()
		require.Less(t, time.Since(start), time.Second)
		require.Equal(t, errRevoked.Error(), ended.Load())
	})
}

func TestShutdownDoesNotWaitForRetryBackoff(t *testing.T) {
	for name, inPlace := range map[string]bool{"quick ones": false, "of records whose key waits": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "bad", "good")
				o := options()
				o.KeepOrder, o.Workers, o.QuickPause = inPlace, 2, time.Hour
				if inPlace {
					o.QuickAttempts, o.Backoff = 1, &Policy{Initial: time.Hour, Multiplier: 1, MaxAttempts: 5}
				}
				s := k.start(o, failing("bad", errDown))
				s.join(0)
				after(time.Minute)
				start := time.Now()
				s.stop()
				require.Less(t, time.Since(start), time.Second)
				require.Equal(t, int64(0), k.committed("orders", 0), "the next process takes it up")
			})
		})
	}
}

// At shutdown, a slow handler must not abort the open transaction, which holds the results of other handlers.
func TestSlowHandlerDoesNotAbortTransactionAtStop(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "bad", "slow")
		o := options()
		o.ExactlyOnce, o.Workers, o.QuickAttempts = true, 2, 1
		s := k.start(o, func(ctx context.Context, rec *delay.Record) error {
			if string(rec.Key) == "bad" {
				<-time.After(defaultStopTimeout - 5*time.Millisecond)
				return errDown
			}
			<-ctx.Done()
			return ctx.Err()
		})
		s.join(0)
		after(time.Millisecond)
		s.stop()
		require.Len(t, k.in("orders-retry"), 1)
		require.Equal(t, int64(1), k.committed("orders", 0))
	})
}
