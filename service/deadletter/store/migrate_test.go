package store

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter"
)

const downToSchema3 = `drop table decision; drop table decision_cause; delete from version where version_id = 4`

const downToSchema2 = downToSchema3 + `; drop table run; drop index incident_arrived; alter table incident drop column arrived;
	alter table log drop column history; alter table branch drop column target; alter table branch drop column doubt;
	alter table log drop column epoch; alter table log drop column epoch_at;
	alter table replay drop column traced; alter table replay drop column unlinked; delete from version where version_id = 3`

func TestMigrationFromSchema2KeepsData(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		old, ctx := d.open(t), t.Context()
		orders(t, old, 4)
		_, err := old.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, old.Sent(ctx, "r", logOf("orders-dlq", 0), 2))
		_, err = old.End(ctx, "r", 0, deadletter.ReplayStopped, "")
		require.NoError(t, err)
		add(t, old, failedAt(4, 5000, "order-0"))
		incidents, replay := list(t, old, deadletter.Filter{}), replayOf(t, old, "r")
		for statement := range strings.SplitSeq(downToSchema2, ";") {
			_, err := old.db.ExecContext(ctx, statement)
			require.NoError(t, err, statement)
		}

		s := d.open(t)
		require.Equal(t, incidents, list(t, s, deadletter.Filter{}))
		require.Equal(t, replay, replayOf(t, s, "r"))
		route := delay.Route{Target: "billing-orders"}
		add(t, s, died("orders-dlq", 5, func(i *deadletter.Incident) { i.Route = route }))
		bundles, err := s.Bundles(ctx, deadletter.Request{}, 3)
		require.NoError(t, err)
		require.Len(t, bundles, 3)
		require.True(t, bundles[0].RouteUnknown)
		require.False(t, bundles[2].RouteUnknown)
		require.Equal(t, route, bundles[2].Route)
		purged, err := s.Expire(ctx, start.Add(time.Hour), 10)
		require.NoError(t, err)
		require.Equal(t, 6, purged)
	})
}

func TestLeaderEpochIsUnknownIfOffsetWasStoredWithoutOne(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, log := d.open(t), logOf("a-dlq", 0)
		reached := func() offset.Position {
			at, err := s.Reached(t.Context(), log)
			require.NoError(t, err)
			return at
		}
		for _, at := range []offset.Position{{Next: 5, Epoch: offset.EpochOf(0)}, {Next: 9, Epoch: offset.EpochOf(2)}} {
			_, err := s.Add(t.Context(), []deadletter.Page{{Log: log, From: reached().Next, Next: at.Next, Epoch: at.Epoch}})
			require.NoError(t, err)
			require.Equal(t, at, reached())
		}
		_, err := s.db.ExecContext(t.Context(), "update log set next = 20")
		require.NoError(t, err)
		require.Equal(t, offset.Position{Next: 20}, reached())
	})
}

func TestDLQOffsetStoredWithoutTopicIDIsKeptOnceIDIsKnown(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		next := func(log deadletter.Log) int64 {
			n, err := s.Next(t.Context(), log)
			require.NoError(t, err)
			return n
		}
		withoutID := func(i *deadletter.Incident) { clear(i.TopicID[:]) }
		add(t, s, died("a-dlq", 4, withoutID))
		add(t, s, died("b-dlq", 1, withoutID))
		require.EqualValues(t, 5, next(logOf("a-dlq", 0)))
		require.EqualValues(t, 2, next(logOf("b-dlq", 0)))

		recreated := logOf("a-dlq", 0)
		recreated.TopicID[0]++
		_, err := s.Add(t.Context(), []deadletter.Page{{Log: logOf("a-dlq", 0), From: 5, Next: 5}})
		require.NoError(t, err)
		require.EqualValues(t, -1, next(recreated))
		require.Len(t, list(t, s, deadletter.Filter{}), 2)
	})
}
