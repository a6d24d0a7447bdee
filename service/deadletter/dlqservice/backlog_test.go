package dlqservice

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// hangingStore is a store whose Backlog method blocks once its field hang is set.
type hangingStore struct {
	deadletter.Browser
	hang atomic.Bool
}

func (s *hangingStore) Backlog(ctx context.Context) ([]deadletter.Backlog, error) {
	if s.hang.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return []deadletter.Backlog{{Topic: "a-dlq", Open: 3, Groups: 1}, {Topic: "b-dlq", Open: 4, Groups: 2}}, nil
}

func TestCountingOpenDeadLettersFailsWhileDatabaseHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &hangingStore{}
		c := startBacklogCounter(store)
		defer c.stop()
		after := func(d time.Duration) (Backlog, error) {
			<-time.After(d)
			synctest.Wait()
			return c.get()
		}
		b, err := after(time.Millisecond)
		require.NoError(t, err)
		require.Equal(t, []int64{7, 3}, []int64{b.Open, b.Groups})

		store.hang.Store(true)
		b, err = after(backlogInterval + backlogTimeout)
		require.ErrorIs(t, err, deadletter.ErrUnavailable)
		require.Zero(t, b)

		store.hang.Store(false)
		b, err = after(backlogInterval)
		require.NoError(t, err)
		require.EqualValues(t, 7, b.Open)
	})
}
