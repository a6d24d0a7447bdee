package retry

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// movableClock is a calendar clock that a test moves ahead of the machine's.
type movableClock struct{ ahead atomic.Int64 }

func (c *movableClock) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *movableClock) advance(d time.Duration) { c.ahead.Add(int64(d)) }

func TestWaitsInPlaceAndFailureTimesFollowTheGivenClock(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		var clock movableClock
		clock.advance(24 * time.Hour)
		o := options()
		o.Now = clock.now
		o.KeepOrder = true
		o.QuickAttempts = 1
		o.Backoff = &Policy{Steps: []time.Duration{time.Hour}, MaxAttempts: Unset}
		k.append("orders", 0, "bad")
		s := k.start(o, failing("bad", errDown))
		s.join(0)
		after(time.Second)

		clock.advance(59 * time.Minute)
		after(time.Second)
		require.Len(t, s.called(), 1)

		clock.advance(time.Minute)
		due := clock.now()
		after(time.Second)
		require.Len(t, s.called(), 2)
		dead := k.in("orders-dlq")
		require.Len(t, dead, 1)
		died, err := strconv.ParseInt(header(dead[0].Headers, "dlq-time"), 10, 64)
		require.NoError(t, err)
		require.WithinRange(t, time.UnixMilli(died), due, clock.now())
		s.stop()
	})
}

func TestDeadlineIsComparedWithTheGivenClock(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		deadline := time.UnixMilli(1_790_000_000_000)
		k.put(delay.Record{Topic: "orders", Value: []byte{}, Headers: []delay.Header{
			{Key: []byte("delay-deadline"), Value: strconv.AppendInt(nil, deadline.UnixMilli(), 10)},
			{Key: []byte("delay-deadline-for"), Value: []byte("orders/00000000")},
		}})
		var clock movableClock
		clock.advance(time.Until(deadline) + time.Hour)
		o := options()
		o.Now = clock.now
		o.KeepOrder = true
		s := k.start(o, func(context.Context, *delay.Record) error { return errDown })
		s.join(0)
		after(time.Second)

		dead := k.in("orders-dlq")
		require.Len(t, dead, 1)
		require.Equal(t, "EXPIRED", header(dead[0].Headers, "dlq-reason"))
		s.stop()
	})
}

func TestStepOfTheGivenClockEndsNoTimeoutOrLease(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		var clock movableClock
		o := options()
		o.Now = clock.now
		k.append("orders", 0, "slow", "slow")
		s := k.start(o, func(ctx context.Context, _ *delay.Record) error {
			clock.advance(30 * 24 * time.Hour)
			<-time.After(2 * time.Second)
			return ctx.Err()
		})
		s.join(0)
		after(6 * time.Second)

		require.Len(t, s.called(), 2)
		require.Empty(t, k.in("orders-retry"))
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}
