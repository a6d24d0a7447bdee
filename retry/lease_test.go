package retry

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestNoHandlerStartsAfterLeaseExpires(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		s := k.start(options(), nil)
		s.join(0)
		after(2 * time.Second)
		k.set(func(k *cluster) { k.deaf = errors.New("the coordinator does not answer") })
		after(10 * time.Second)
		k.append("orders", 0, "b")
		after(time.Minute)
		require.Len(t, s.called(), 1)
		k.set(func(k *cluster) { k.deaf = nil })
		after(2 * time.Second)
		require.Len(t, s.called(), 2)
		s.stop()
	})
}

// When a paused process resumes, a worker may run before the partition's goroutine, so it must check
// the lease itself.
func TestWorkerHandlesNoMoreRecordsWhileLeaseIsExpired(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.frozen = 30 * time.Second
		k.append("orders", 0, "bad")
		for range 50 {
			k.append("orders", 0, "good")
		}
		o := options()
		o.QuickAttempts = 1
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			if string(rec.Key) == "bad" {
				return errDown
			}
			<-time.After(time.Second)
			return nil
		})
		s.join(0)
		after(25 * time.Second)
		require.Less(t, len(s.called()), 10)
		after(time.Minute)
		require.Len(t, s.called(), 51, "it goes on when its commits are taken")
		s.stop()
	})
}

func TestLeaseExpiresWhileMachineIsSuspended(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		s := k.start(options(), nil)
		s.join(0)
		after(2 * time.Second)
		k.set(func(k *cluster) { k.deaf = errors.New("the connection is dead") })
		k.asleep.Add(int64(time.Minute))
		k.append("orders", 0, "b")
		after(2 * time.Second)
		require.Len(t, s.called(), 1)
		k.set(func(k *cluster) { k.deaf = nil })
		after(2 * time.Second)
		require.Len(t, s.called(), 2)
		after(10 * time.Second)
		k.append("orders", 0, "c")
		after(time.Second)
		require.Len(t, s.called(), 3)
		s.stop()
	})
}
