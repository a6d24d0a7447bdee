package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestHiddenTopicIsKeptButNeitherShownNorChanged(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		whole := d.open(t)
		foreign := died("payroll-dlq", 0)
		add(t, whole, foreign)
		s := d.open(t)
		s.hide = func(topic string) bool { return topic == "payroll-dlq" }
		oldest, err := s.OldestOpen(t.Context())
		require.NoError(t, err)
		require.Zero(t, oldest)
		add(t, s, died("orders-dlq", 7))

		require.Equal(t, []int64{7}, offsets(list(t, s, deadletter.Filter{})))
		groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
		require.NoError(t, err)
		require.Len(t, groups, 1)
		backlog, err := s.Backlog(t.Context())
		require.NoError(t, err)
		require.Equal(t, []deadletter.Backlog{{Topic: "orders-dlq", Open: 1, Groups: 1}}, backlog)
		_, err = s.Get(t.Context(), foreign.Position)
		require.ErrorIs(t, err, deadletter.ErrUnknown)
		changed, err := s.Change(t.Context(), deadletter.Change{Action: deadletter.Discard})
		require.NoError(t, err)
		require.EqualValues(t, 1, changed.Incidents)

		require.Equal(t, []int64{0}, offsets(list(t, whole, deadletter.Filter{States: []deadletter.State{deadletter.Open}})))
	})
}
