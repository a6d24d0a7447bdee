package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// failedAt returns an incident without replay headers. Its record came from partition 3 of orders, at the offset in born.
func failedAt(at, born int64, key string) deadletter.Incident {
	return died("orders-dlq", at, func(i *deadletter.Incident) { i.Born.Offset, i.Key, i.Died = born, []byte(key), start })
}

func TestReplayedRecordThatFailsAgainIsLinkedToReplayByOffset(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, ctx, log := d.open(t), t.Context(), logOf("orders-dlq", 0)
		orders(t, s, 4)
		_, err := s.Begin(ctx, "r", deadletter.Request{}, 1)
		require.NoError(t, err)
		runs := []deadletter.Run{{First: delay.Position{Topic: "orders", Partition: 3, Offset: 5000}, Sources: []int64{0, 1, 2, 3}, At: start}}

		add(t, s, failedAt(4, 5000, "order-0"))
		require.NoError(t, s.Wrote(ctx, "r", log, runs))
		require.NoError(t, s.Wrote(ctx, "r", log, runs))
		add(t, s, failedAt(5, 5001, "order-1"))
		require.NoError(t, s.Sent(ctx, "r", log, 4))
		add(t, s, failedAt(6, 5002, "order-2"), failedAt(7, 5002, "order-2"), failedAt(8, 5004, "order-3"), failedAt(9, 4999, "order-3"))

		require.EqualValues(t, 3, replayOf(t, s, "r").DiedAgain)
		require.False(t, replayOf(t, s, "r").DiedAgainUnknown)
		again := list(t, s, deadletter.Filter{DiedAgain: "r"})
		require.ElementsMatch(t, []int64{4, 5, 6, 7}, offsets(again))
		for _, i := range again {
			require.EqualValues(t, 1, i.Replays)
			require.Equal(t, delay.Position{Topic: "orders-dlq", Offset: i.Born.Offset - 5000}, i.ReplayedFrom)
		}

		add(t, s, failedAt(10, 5003, "another key"))
		require.EqualValues(t, 3, replayOf(t, s, "r").DiedAgain)
		require.True(t, replayOf(t, s, "r").DiedAgainUnknown)
	})
}

func TestReplayFailureCountIsUnknownAfterUntraceableDeadLetter(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 1)
		_, err := s.Begin(t.Context(), "r", deadletter.Request{}, 1)
		require.NoError(t, err)
		require.NoError(t, s.Sent(t.Context(), "r", logOf("orders-dlq", 0), 1))
		require.False(t, replayOf(t, s, "r").DiedAgainUnknown, "nothing has failed since")
		add(t, s, failedAt(1, 5000, "order-0"))
		require.True(t, replayOf(t, s, "r").DiedAgainUnknown)
	})
}

func TestF54IncidentRetentionCountsFromArrivalNotFailureTime(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		for at := range int64(2) {
			page := pageOf(t, s, died("orders-dlq", at, func(i *deadletter.Incident) {
				i.Died, i.Arrival = start.AddDate(0, 0, -40), deadletter.Arrival{At: start, Redate: true}
			}))
			page.History = at + 1 // The store keeps the first page's History and ignores the second's.
			_, err := s.Add(t.Context(), []deadletter.Page{page})
			require.NoError(t, err)
		}
		require.Equal(t, []int64{1}, offsets(list(t, s, deadletter.Filter{Since: start.Add(-time.Hour)})))
		for n, before := range []time.Time{start, start.Add(time.Second)} {
			purged, err := s.Expire(t.Context(), before, 10)
			require.NoError(t, err)
			require.Equal(t, 2*n, purged)
			requireRight(t, s)
		}
	})
}
