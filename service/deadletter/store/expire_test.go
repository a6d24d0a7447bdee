package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

const month = 30 * 24 * time.Hour

func TestKilledReplayExpiresWithItsIncidents(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		expire := func() int {
			n, err := s.Expire(t.Context(), d.now().Add(-month), 100)
			require.NoError(t, err)
			requireRight(t, s)
			return n
		}
		orders(t, s, 3)
		stoppedReplay(t, s, "old", deadletter.Request{}, "")
		d.pass(2 * month)
		_, err := s.Begin(t.Context(), "killed", deadletter.Request{}, 3)
		require.NoError(t, err)
		d.pass(time.Minute)
		require.Zero(t, expire(), "its process may be alive")

		d.pass(2 * time.Hour)
		require.Equal(t, 3, expire())
		require.EqualValues(t, 3, replayOf(t, s, "killed").Skipped)
		_, err = s.Replay(t.Context(), "old")
		require.ErrorIs(t, err, deadletter.ErrUnknown)

		d.pass(month)
		expire()
		var rows int
		require.NoError(t, s.db.QueryRowContext(t.Context(), "select (select count(*) from replay) + (select count(*) from share)").Scan(&rows))
		require.Zero(t, rows)
	})
}
