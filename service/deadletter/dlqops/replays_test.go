package dlqops

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// Most of this package is tested through HTTP, in service/deadletter/api and service/console.

func TestErrorsOfFailedReplaysTakeBoundedMemory(t *testing.T) {
	var all replays
	for n := range 3 * maxFailed {
		s, err := all.perform(t.Context(), func(_ context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
			r := deadletter.Replay{ID: fmt.Sprint(n), State: deadletter.ReplayStopped}
			watch(r)
			return r, deadletter.ErrUnavailable
		})
		require.NoError(t, err)
		require.ErrorIs(t, s.Err, deadletter.ErrUnavailable)
	}
	require.Len(t, all.failed, maxFailed)
}
