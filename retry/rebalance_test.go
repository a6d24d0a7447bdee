package retry

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// slowHandler returns a handler that takes d for records with the key, and stores how the call ended.
func slowHandler(key string, d time.Duration, ended *atomic.Value) Handler {
	return func(ctx context.Context, rec *delay.Record) error {
		if string(rec.Key) != key {
			return nil
		}
		select {
		case <-time.After(d):
			ended.Store("done")
			return nil
		case <-ctx.Done():
			ended.Store(context.Cause(ctx).Error())
			return ctx.Err()
		}
	}
}

func TestRebalanceWaitsForHandlers(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow", "next")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 3*time.Second, &ended))
		s.join(0)
		after(time.Second)
		s.release(5 * time.Second)
		require.Equal(t, "done", ended.Load())
		require.Equal(t, int64(1), k.committed("orders", 0))
		require.Len(t, s.called(), 1, "nothing is begun while the group re-forms")
		s.join(0)
		after(2 * time.Second)
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestConsumerResumesHandlingRecordsDuringSlowRebalance(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		s := k.start(options(), nil)
		s.join(0)
		after(2 * time.Second)
		s.release(time.Minute) // longer than the lease
		k.append("orders", 0, "b")
		after(time.Minute + time.Second)
		require.Len(t, s.called(), 1, "other members may still be draining")
		after(2 * time.Second)
		require.Len(t, s.called(), 2)
		require.Equal(t, int64(2), k.committed("orders", 0), "and is committed at once")
		s.join(0)
		k.append("orders", 0, "c")
		after(2 * time.Second)
		require.Len(t, s.called(), 3)
		s.stop()
	})
}

func TestRebalanceDoesNotCancelHandlerOfRetainedPartition(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow", "next")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 20*time.Second, &ended))
		s.join(0)
		after(time.Second)
		s.release(2 * time.Second)
		s.join(0)
		after(30 * time.Second)
		require.Equal(t, "done", ended.Load())
		require.Equal(t, []string{"orders/0/0", "orders/0/1"}, s.called())
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestRevocationCancelsHandler(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow", "next")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 20*time.Second, &ended))
		s.join(0)
		after(time.Second)
		s.release(time.Second)
		s.join() // the partition moved to another member
		after(time.Second)
		require.Equal(t, errRevoked.Error(), ended.Load())
		require.Empty(t, k.in("orders-retry"), "the new owner handles it")
		require.LessOrEqual(t, k.committed("orders", 0), int64(0))
		other := k.start(options(), nil)
		other.join(0)
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/0", "orders/0/1"}, other.called())
		s.stop()
		other.stop()
	})
}

func TestShutdownWaitsForHandlersAndCancelsThemAfterTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		takes time.Duration
		ended string
		after int64
	}{
		"in time":  {takes: 10 * time.Second, ended: "done", after: 1},
		"too long": {takes: 25 * time.Second, ended: errStopping.Error(), after: 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "slow", "next")
				var ended atomic.Value
				s := k.start(options(), slowHandler("slow", tt.takes, &ended))
				s.join(0)
				after(time.Second)
				start := time.Now()
				s.stop()
				require.Equal(t, tt.ended, ended.Load())
				require.Less(t, time.Since(start), defaultStopTimeout+2*time.Second)
				require.Equal(t, tt.after, max(k.committed("orders", 0), 0))
				require.Empty(t, k.in("orders-retry"))
			})
		})
	}
}

func TestCrashRepeatsOnlyUncommitted(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.set(func(k *cluster) {
			k.refuse = func(delay.Outgoing) error { return errors.New("no such topic") }
		})
		k.append("orders", 0, "bad")
		for range 1000 {
			k.append("orders", 0, "good")
		}
		o := options()
		o.QuickAttempts = 1
		s := k.start(o, failing("bad", errDown))
		s.join(0)
		after(10 * time.Second)
		require.Equal(t, int64(0), k.committed("orders", 0), "the first record pins the commit")
		s.kill()
		k.set(func(k *cluster) { k.refuse = nil })
		next := k.start(o, failing("bad", errDown))
		next.join(0)
		after(10 * time.Second)
		require.Equal(t, []string{"orders/0/0"}, next.called(), "what above it is done is known all the same")
		require.Equal(t, int64(1001), k.committed("orders", 0))
		next.stop()
	})
}

func TestConsumerResumesFromAnotherClientsCommit(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "c")
		k.commits[topicPartition{"orders", 0}] = kafkaio.Commit{Offset: 2, Metadata: "spring"}
		k.done[topicPartition{"orders", 0}] = map[int64]bool{0: true, 1: true}
		s := k.start(options(), nil)
		s.join(0)
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/2"}, s.called())
		s.stop()
	})
}

func TestNewGroupStartsAtLogStartOrEndAsConfigured(t *testing.T) {
	for name, tt := range map[string]struct {
		atEnd bool
		want  []string
	}{
		"start": {want: []string{"orders/0/0", "orders/0/1", "orders/0/2"}},
		"end":   {atEnd: true, want: []string{"orders/0/2"}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "a", "b")
				k.done[topicPartition{"orders", 0}] = map[int64]bool{0: tt.atEnd, 1: tt.atEnd}
				o := options()
				o.StartAtEnd = tt.atEnd
				s := k.start(o, nil)
				s.join(0)
				after(2 * time.Second)
				k.append("orders", 0, "c")
				after(2 * time.Second)
				require.Equal(t, tt.want, s.called())
				require.Equal(t, int64(3), k.committed("orders", 0))
				s.stop()
			})
		})
	}
}

func TestConsumerHandlesNewRecordAtOffsetReusedAfterTruncation(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "slow")
		var ended atomic.Value
		s := k.start(options(), slowHandler("slow", 5*time.Second, &ended))
		s.join(0)
		after(time.Second)
		at := topicPartition{"orders", 0}
		k.set(func(k *cluster) {
			k.logs[at] = k.logs[at][:1:1]
			k.done[at] = map[int64]bool{0: true}
			close(k.grown)
			k.grown = make(chan struct{})
		})
		after(10 * time.Second)
		k.append("orders", 0, "new")
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/0", "orders/0/1", "orders/0/2", "orders/0/1"}, s.called())
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestExactlyOnceModeWritesEachFailedRecordOnceAndCommits(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 20 {
			k.append("orders", 0, "bad", "good", "dead")
		}
		o := options()
		o.ExactlyOnce, o.QuickAttempts = true, 1
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			switch string(rec.Key) {
			case "bad":
				return errDown
			case "dead":
				return Permanent(errDown)
			}
			return nil
		})
		s.join(0)
		after(5 * time.Second)
		require.Len(t, k.in("orders-retry"), 20)
		require.Len(t, k.in("orders-dlq"), 20)
		require.Equal(t, int64(60), k.committed("orders", 0))
		s.stop()
	})
}

func TestRejectedRecordDoesNotFailRestOfTransaction(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.refuse = func(rec delay.Outgoing) error {
			if rec.Topic == "orders-retry" && header(rec.Headers, "original-offset") == "3" {
				return ErrTooLarge
			}
			return nil
		}
		for range 10 {
			k.append("orders", 0, "bad")
		}
		o := options()
		o.ExactlyOnce, o.QuickAttempts = true, 1
		s := k.start(o, failing("bad", errDown))
		s.join(0)
		after(5 * time.Second)
		require.Len(t, k.in("orders-retry"), 9)
		require.Len(t, k.in("orders-dlq"), 1)
		require.Equal(t, int64(10), k.committed("orders", 0))
		s.stop()
	})
}

func TestFencedConsumerStopsAllPartitionsUntilItRejoins(t *testing.T) {
	for name, exactly := range map[string]bool{"by a commit": false, "by a transaction": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "a")
				k.append("orders", 1, "a")
				o := options()
				o.ExactlyOnce, o.QuickAttempts = exactly, 1
				s := k.start(o, failing("bad", errDown))
				s.join(0, 1)
				after(2 * time.Second)
				k.set(func(k *cluster) { k.generation++ })
				k.append("orders", 0, "bad")
				after(time.Second)
				k.append("orders", 1, "b")
				after(time.Second)
				require.NotContains(t, s.called(), "orders/1/1")
				s.join(0, 1)
				after(2 * time.Second)
				require.Equal(t, int64(2), k.committed("orders", 0))
				require.Equal(t, int64(2), k.committed("orders", 1))
				s.stop()
			})
		})
	}
}

// Handlers of a revoked partition are cancelled. One that ignores its context but returns within its
// timeout is not counted as abandoned.
func TestHandlersOfRevokedPartitionDoNotCountAsHung(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "c")
		o := options()
		o.Workers, o.MaxAbandoned = 3, 1
		s := k.start(o, func(context.Context, *delay.Record) error { <-time.After(20 * time.Second); return nil })
		s.join(0)
		after(time.Second)
		s.join() // the partition moved to another member
		after(30 * time.Second)
		require.Empty(t, s.c.Failed())
		require.Zero(t, s.c.abandoned.Load())
		s.stop()
	})
}

func TestRebalanceRepeatsNothingIfCommitResponseIsLost(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		s := k.start(options(), nil)
		s.join(0)
		after(2 * time.Second)
		k.set(func(k *cluster) { k.mute = true })
		k.append("orders", 0, "b")
		after(1200 * time.Millisecond)
		require.Equal(t, int64(2), k.committed("orders", 0))
		k.set(func(k *cluster) { k.deaf = errors.New("the coordinator does not answer") })
		k.append("orders", 0, "c")
		after(2 * time.Second)
		k.set(func(k *cluster) { k.deaf, k.mute = nil, false })
		s.join(0)
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/0", "orders/0/1", "orders/0/2"}, s.called())
		require.Equal(t, int64(3), k.committed("orders", 0))
		s.stop()
	})
}
