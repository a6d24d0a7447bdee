package store

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/service/deadletter"
)

func TestRetriedDatabaseWriteReturnsNewErrorGroupsOnlyOnce(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		other := d.open(t)
		s, err := Open(t.Context(), Options{URL: d.url, Now: d.now, Patience: 50 * time.Millisecond}, zaptest.NewLogger(t))
		require.NoError(t, err)
		defer s.Close()
		pages := []deadletter.Page{pageOf(t, s, died("orders-dlq", 1))}
		want, err := other.Add(t.Context(), pages)
		require.NoError(t, err)
		require.Len(t, want, 1)
		s.doubt.Store(doubtOf(pages, want)) // Remember the attempt, as Add does when the response to a commit is lost.

		require.NoError(t, other.write(t.Context(), "keep it locked", func(*txn) error {
			_, err := s.Add(t.Context(), pages)
			require.ErrorIs(t, err, deadletter.ErrUnavailable)
			return nil
		}))
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = s.Add(cancelled, pages)
		require.ErrorIs(t, err, context.Canceled)

		news, err := s.Add(t.Context(), pages)
		require.NoError(t, err)
		require.Equal(t, want, news)
		_, err = s.Add(t.Context(), pages)
		require.ErrorIs(t, err, deadletter.ErrMoved, "the groups are reported only once")
	})
}
