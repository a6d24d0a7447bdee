package store

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func plannedIncidents(t *testing.T, s *Store, r deadletter.Request, most int64) (found []deadletter.Incident) {
	t.Helper()
	require.NoError(t, s.Select(t.Context(), r, 3, most, func(i *deadletter.Incident) { found = append(found, *i) }))
	return found
}

func TestLimitTakesSkippedIncidentsLastAndInTurn(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 5)
		r := deadletter.Request{Max: 2}
		for night, want := range [][]int64{{0, 1}, {2, 3}, {4, 0}, {1, 2}, {3, 0}} {
			id := strconv.Itoa(night)
			require.Equal(t, want, offsets(plannedIncidents(t, s, r, 10)))
			_, err := s.Begin(t.Context(), id, r, 3)
			require.NoError(t, err)
			require.ElementsMatch(t, want, offsets(list(t, s, deadletter.Filter{Replay: id})))
			for _, at := range want {
				require.NoError(t, s.Skip(t.Context(), id, ordersLog, []deadletter.Skip{{Position: delay.Position{Offset: at}}}))
			}
			_, err = s.End(t.Context(), id, 0, deadletter.ReplayDone, "")
			require.NoError(t, err)
			requireRight(t, s)
		}
	})
}

func TestIncidentsOfStoppedReplaysKeepTheirTurn(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 3)
		for _, id := range []string{"r1", "r2", "r3"} {
			_, err := s.Begin(t.Context(), id, deadletter.Request{Max: 1}, 3)
			require.NoError(t, err)
			require.Equal(t, []int64{0}, offsets(list(t, s, deadletter.Filter{Replay: id})))
			_, err = s.End(t.Context(), id, 0, deadletter.ReplayStopped, "")
			require.NoError(t, err)
		}
	})
}

func TestSelectionOmitsDeletedRecords(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 5)
		stored, err := s.Stored(t.Context())
		require.NoError(t, err)
		require.Equal(t, []deadletter.Extent{{Log: ordersLog, Below: 5}}, stored)
		r := deadletter.Request{Deleted: []deadletter.Extent{{Log: ordersLog, Below: 3}}}
		require.ElementsMatch(t, []int64{3, 4}, offsets(plannedIncidents(t, s, r, 10)))
		require.Len(t, plannedIncidents(t, s, r, 1), 1)
		bundles, err := s.Bundles(t.Context(), r, 3)
		require.NoError(t, err)
		require.EqualValues(t, 2, bundles[0].Count)
	})
}

func TestMergedRepeatsLeaveDiedAgainKnown(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 2)
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{}, 3)
		require.NoError(t, err)
		run := deadletter.Run{First: delay.Position{Topic: "orders"}, Sources: []int64{0}, Repeats: 1, At: start}
		require.NoError(t, s.Wrote(t.Context(), "r1", ordersLog, []deadletter.Run{run}))
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 2))
		add(t, s, died("orders-dlq", 2))
		require.False(t, replayOf(t, s, "r1").DiedAgainUnknown)
	})
}
