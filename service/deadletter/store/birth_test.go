package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestOnlyUntouchedDeadLettersFromBeforeTheStoreAreInherited(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		d.open(t)
		d.pass(month)
		s := d.open(t)
		ctx := t.Context()
		aged := func(offset int64, age time.Duration) deadletter.Incident {
			return died("orders-dlq", offset, func(i *deadletter.Incident) { i.Died = start.Add(-age) })
		}
		page := pageOf(t, s, aged(0, 2*month), aged(1, month), aged(2, -time.Hour), aged(3, 3*month))
		page.History = 3
		_, err := s.Add(ctx, []deadletter.Page{page})
		require.NoError(t, err)
		_, err = s.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		age := func() time.Duration {
			found, err := s.Inherited(ctx, "r")
			require.NoError(t, err)
			require.False(t, found.Successor)
			return found.Birth.Sub(found.Oldest)
		}
		require.Equal(t, 2*month, age())

		require.NoError(t, s.Skip(ctx, "r", ordersLog, []deadletter.Skip{{Position: page.Incidents[0].Position, Why: "it has expired"}}))
		require.Equal(t, month, age())
		_, err = s.End(ctx, "r", 0, deadletter.ReplayStopped, "")
		require.NoError(t, err)
		stoppedReplay(t, s, "next", deadletter.Request{}, "")
		for range 2 {
			require.NoError(t, s.MarkSuccessor(ctx))
		}
		found, err := d.open(t).Inherited(ctx, "next")
		require.NoError(t, err)
		require.Equal(t, deadletter.Inherited{Oldest: start.Add(-month), Birth: start, Successor: true}, found, "the skipped one needs no second consent")

		_, err = s.db.ExecContext(ctx, "delete from version where version_id < 0")
		require.NoError(t, err)
		require.NoError(t, s.MarkSuccessor(ctx))
		found, err = d.open(t).Inherited(ctx, "next")
		require.NoError(t, err)
		require.Zero(t, found, "an older release made the store")
	})
}
