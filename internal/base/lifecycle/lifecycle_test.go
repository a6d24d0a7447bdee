package lifecycle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestClosersRunInReverseOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Closers
		var closed []string
		c.AddFunc("first", func() { closed = append(closed, "first") })
		c.Add("stuck", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		c.AddFunc("last", func() { closed = append(closed, "last") })
		require.EqualError(t, c.Close(t.Context(), zap.NewNop()), "stuck: context deadline exceeded")
		require.Equal(t, []string{"last", "first"}, closed)
	})
}

type groupFunc func(context.Context) error

func (f groupFunc) Run(ctx context.Context) error { return f(ctx) }

func TestMemberDrainsBeforeLeavingGroup(t *testing.T) {
	for hurryAfter, want := range map[time.Duration]time.Duration{time.Hour: time.Minute, time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			var left time.Duration
			m := Membership{
				Group: groupFunc(func(ctx context.Context) error { <-ctx.Done(); left = time.Since(began); return nil }),
				Drain: func(ctx context.Context) { <-ctx.Done() }, DrainTimeout: time.Minute, Log: zap.NewNop(),
			}
			ctx, stop := context.WithCancel(t.Context())
			stop()
			hurry, cancel := context.WithTimeout(t.Context(), hurryAfter)
			defer cancel()
			require.NoError(t, m.Run(ctx, hurry))
			require.Equal(t, want, left)
		})
	}
}

func TestLeavingConsumerGroupWithoutShutdownIsAnError(t *testing.T) {
	m := Membership{Name: "g", Group: groupFunc(func(context.Context) error { return nil })}
	require.EqualError(t, m.Run(t.Context(), t.Context()), "group g: the membership ended unexpectedly")
}
