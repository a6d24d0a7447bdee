package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestReopenEndsAcknowledgementOnlyOfGroupsThatItConcerns(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		class := func(name string) func(*deadletter.Incident) { return func(i *deadletter.Incident) { i.Class = name } }
		add(t, s, died("orders-dlq", 1, class("Unrelated")), died("orders-dlq", 2, class("Touched")), died("orders-dlq", 3, class("Touched")))
		acknowledged := func() []deadletter.Group {
			groups, err := s.Groups(t.Context(), deadletter.Filter{}, []deadletter.GroupState{deadletter.GroupAcknowledged})
			require.NoError(t, err)
			return groups
		}
		topic := deadletter.Filter{Topics: []string{"orders-dlq"}}
		change(t, s, deadletter.Resolve, atOffsets(2))
		change(t, s, deadletter.Ack, topic)

		require.Equal(t, deadletter.Changed{Incidents: 1, Groups: 1}, change(t, s, deadletter.Reopen, topic))
		require.Len(t, acknowledged(), 1)
		require.Equal(t, "Unrelated", acknowledged()[0].Class)

		named := deadletter.Filter{Groups: []deadletter.GroupID{acknowledged()[0].ID}}
		require.Equal(t, deadletter.Changed{Groups: 1}, change(t, s, deadletter.Reopen, named))

		change(t, s, deadletter.Ack, topic)
		topic.States = []deadletter.State{deadletter.Open}
		require.Equal(t, deadletter.Changed{Groups: 2}, change(t, s, deadletter.Reopen, topic))
		require.Empty(t, acknowledged())
	})
}
