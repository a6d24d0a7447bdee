package store

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func atOffsets(offsets ...int64) (f deadletter.Filter) {
	for _, at := range offsets {
		f.Positions = append(f.Positions, delay.Position{Topic: "orders-dlq", Offset: at})
	}
	return f
}

func pendingIn(t *testing.T, s *Store, replay string) []int64 {
	t.Helper()
	items, err := s.Items(t.Context(), replay, ordersLog, 0, 1000)
	require.NoError(t, err)
	offsets := []int64{}
	for _, item := range items {
		offsets = append(offsets, item.Position.Offset)
	}
	return offsets
}

func TestIncidentStateCannotChangeDuringReplay(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, other := d.open(t), d.open(t)
		orders(t, s, 6)
		change(t, s, deadletter.Resolve, atOffsets(4))
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{Again: true, Max: 5}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Skip(t.Context(), "r1", ordersLog, []deadletter.Skip{{Position: atOffsets(2).Positions[0]}}))
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 1))
		before := list(t, s, deadletter.Filter{})

		for action, n := range map[deadletter.Action]int{deadletter.Discard: 2, deadletter.Resolve: 2, deadletter.Reopen: 1} {
			_, err := other.Change(t.Context(), deadletter.Change{Action: action})
			require.ErrorIs(t, err, deadletter.ErrRunning, action)
			require.ErrorContains(t, err, fmt.Sprintf("replay r1 is running and may still send %d of them", n))
		}
		require.Equal(t, before, list(t, s, deadletter.Filter{}))

		require.EqualValues(t, 2, change(t, other, deadletter.Discard, atOffsets(2, 5)).Incidents, "skipped, and not selected")
		require.EqualValues(t, 1, change(t, other, deadletter.Reopen, atOffsets(0)).Incidents, "sent")
		require.EqualValues(t, 1, change(t, other, deadletter.Ack, deadletter.Filter{}).Groups)
		require.Equal(t, []int64{1, 3, 4}, pendingIn(t, s, "r1"))
	})
}

func TestResumedReplaySkipsIncidentsResolvedOrDiscardedSince(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 4)
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{Again: true}, 3)
		require.NoError(t, err)
		_, err = s.End(t.Context(), "r1", 0, deadletter.ReplayStopped, "")
		require.NoError(t, err)

		change(t, s, deadletter.Discard, atOffsets(0, 1))
		change(t, s, deadletter.Resolve, atOffsets(2))
		change(t, s, deadletter.Reopen, atOffsets(1))

		_, err = s.Resume(t.Context(), "r1")
		require.NoError(t, err)
		require.Equal(t, []int64{3}, pendingIn(t, s, "r1"))
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 4))
		r := replayOf(t, s, "r1")
		require.Equal(t, []int64{4, 1, 3, 0}, []int64{r.Selected, r.Sent, r.Skipped, r.Left})
		require.Equal(t, deadletter.Discarded, list(t, s, atOffsets(0))[0].State)
	})
}

// A discard races with the start of a replay. Each incident must end up discarded or selected for the replay, never both.
func TestIncidentIsNeverBothDiscardedAndReplayed(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		const rounds = 20
		s, other := d.open(t), d.open(t)
		orders(t, s, rounds)
		for at := range int64(rounds) {
			id, f := fmt.Sprint("r", at), atOffsets(at)
			start := func() (deadletter.Replay, error) { return s.Begin(t.Context(), id, deadletter.Request{Filter: f}, 3) }
			if at%2 == 1 {
				_, err := start()
				require.NoError(t, err)
				_, err = s.End(t.Context(), id, 0, deadletter.ReplayStopped, "")
				require.NoError(t, err)
				start = func() (deadletter.Replay, error) { return s.Resume(t.Context(), id) }
			}
			var started, refused error
			var both sync.WaitGroup
			both.Go(func() { _, started = start() })
			both.Go(func() {
				_, refused = other.Change(t.Context(), deadletter.Change{Action: deadletter.Discard, Filter: f})
			})
			both.Wait()

			require.NoError(t, started)
			if refused == nil {
				require.Empty(t, pendingIn(t, s, id))
			} else {
				require.ErrorIs(t, refused, deadletter.ErrRunning)
				require.Equal(t, deadletter.Open, list(t, s, f)[0].State)
			}
			_, err := s.End(t.Context(), id, replayOf(t, s, id).Resumes, deadletter.ReplayStopped, "")
			require.NoError(t, err)
		}
	})
}
