package monitor

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestProbeDetectsClusterOutage(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"refused": func(context.Context) error { return errors.New("connection refused") },
		"frozen":  func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var down atomic.Bool
				p := NewBrokerProbe(func(ctx context.Context) error {
					if down.Load() {
						return fail(ctx)
					}
					return nil
				})
				defer start(t, p.Run)()
				require.False(t, p.Contact().Lost, "the first answer may take a moment")
				answered := time.Now()
				wait.Sleep(t.Context(), time.Second)
				down.Store(true)
				wait.Sleep(t.Context(), maxSilence)
				require.True(t, p.Contact().Lost)
				require.Equal(t, answered, p.Contact().Last)
				down.Store(false)
				wait.Sleep(t.Context(), checkTimeout)
				require.False(t, p.Contact().Lost)
			})
		})
	}
}

func TestOneFrozenBrokerIsNotAClusterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		p := NewBrokerProbe(func(ctx context.Context) error {
			if asked++; asked == 2 {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		defer start(t, p.Run)()
		for range 20 {
			wait.Sleep(t.Context(), time.Second)
			require.False(t, p.Contact().Lost)
		}
	})
}

func TestSlowBrokersAreNotAClusterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBrokerProbe(func(ctx context.Context) error {
			wait.Sleep(ctx, 3*time.Second)
			return ctx.Err()
		})
		defer start(t, p.Run)()
		for range 200 {
			wait.Sleep(t.Context(), 300*time.Millisecond)
			require.False(t, p.Contact().Lost)
		}
	})
}
