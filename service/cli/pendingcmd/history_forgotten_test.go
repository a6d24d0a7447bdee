package pendingcmd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/history"
)

func TestHistoryWaitsForASlowSearchOnlyIfItHasNoEvents(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		events, gaps int
		search, took time.Duration
	}{
		"no events":    {events: 0, search: 5 * time.Second, took: 5 * time.Second, gaps: 1},
		"quick search": {events: 1, search: time.Millisecond, took: time.Millisecond, gaps: 1},
		"slow search":  {events: 1, search: 5 * time.Second, took: forgottenGrace, gaps: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			read := func(context.Context) (*history.Timeline, error) {
				return &history.Timeline{Events: make([]history.Event, tc.events)}, nil
			}
			find := func(ctx context.Context) []string {
				finished := wait.Sleep(ctx, tc.search)
				if !finished {
					return nil
				}
				return []string{"invoices-delay"}
			}
			began := time.Now()
			timeline, err := withForgotten(t.Context(), read, find)
			require.NoError(t, err)
			require.Equal(t, tc.took, time.Since(began), name)
			require.Len(t, timeline.Gaps, tc.gaps, name)
		})
	}
}
