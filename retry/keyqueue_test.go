package retry

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// Far more records wait behind the hanging one than the partition normally queues.
func TestHandlerHangingOnOneRecordKeyBlocksNoOtherKey(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 600 {
			k.append("orders", 0, "stuck")
		}
		k.append("orders", 0, "good", "good")
		o := options()
		o.Workers = 4
		s := k.start(o, func(ctx context.Context, rec *delay.Record) error {
			if string(rec.Key) == "stuck" {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		})
		s.join(0)
		after(3 * time.Second)
		require.Equal(t, []string{"orders/0/0", "orders/0/600", "orders/0/601"}, s.called())
		after(30 * time.Second)
		k.append("orders", 0, "good")
		after(3 * time.Second)
		require.True(t, slices.Contains(s.called(), "orders/0/602"), "and again when the next one hangs")
		s.stop()
		require.Zero(t, s.c.waiting.Load())
	})
}

func TestFailingKeyDoesNotStallPartition(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 1000 {
			k.append("orders", 0, "bad", "good")
		}
		o := options()
		o.Workers = 4
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			<-time.After(10 * time.Millisecond)
			if string(rec.Key) == "bad" {
				return errDown
			}
			return nil
		})
		s.join(0)
		after(30 * time.Second)
		require.Equal(t, int64(2000), k.committed("orders", 0))
		s.stop()
	})
}
