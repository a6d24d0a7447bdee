package kafkaadmin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestDescribeGroupReturnsEachMembersUserData(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for rebalances")
	}
	pairs := map[string]string{"rule.targets.allow": "x", "unknown key": "a&b=c"}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for _, order := range [][]map[string]string{{nil, pairs}, {pairs, nil}} { // The first member is the group leader.
			name := testkafka.UniqueName(t)
			b.CreateTopic(name, 4, nil)
			o := groupOptions(b, name, name)
			o.Announce = order[0]
			leader := startMember(t, o)
			leader.awaitClaims(4)
			o.Announce = order[1]
			follower := startMember(t, o)
			follower.awaitClaims(2)
			leader.awaitClaims(2)

			admin, err := New(o.Options)
			require.NoError(t, err)
			state, err := admin.DescribeGroup(t.Context(), name)
			admin.Close()
			require.NoError(t, err)
			var got []map[string]string
			var assigned []int32
			for _, m := range state.Members {
				require.Len(t, m.Subscription.Assigned[name], 2)
				assigned = append(assigned, m.Subscription.Assigned[name]...)
				require.Equal(t, []string{name}, m.Subscription.Topics)
				got = append(got, m.Subscription.Announced)
			}
			require.ElementsMatch(t, order, got)
			require.ElementsMatch(t, []int32{0, 1, 2, 3}, assigned)
		}
	})
}
