package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/deadletter"
)

func TestReplayIsDatedByTestClockButItsHeartbeatIsNot(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		ahead := time.Hour
		defer wall.Follow(func() time.Duration { return ahead })()
		s := d.open(t)
		orders(t, s, 3)
		r, err := s.Begin(t.Context(), "r1", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.WithinDuration(t, start.Add(time.Hour), r.Began, 0)

		ahead = 30 * 24 * time.Hour
		_, err = s.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRunning)

		require.NoError(t, s.Alive(t.Context(), "r1"))
		d.pass(heartbeatTimeout)
		_, err = s.Resume(t.Context(), "r1")
		require.NoError(t, err)
	})
}
