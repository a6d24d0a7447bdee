package kafka

import (
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testkafka"
)

func TestAnnouncementKeepsTheAssignmentSticky(t *testing.T) {
	announced, err := newAnnouncement(map[string]string{"rule.a": "1"})
	require.NoError(t, err)
	sticky := sarama.NewBalanceStrategySticky()
	before := map[string][]int32{"new": {0, 3, 4, 7}, "old": {1, 2, 5, 6}}
	members := map[string]sarama.ConsumerGroupMemberMetadata{}
	for id, partitions := range before {
		data, err := sticky.AssignmentData(id, map[string][]int32{"t": partitions}, 3)
		require.NoError(t, err)
		require.Nil(t, parseAnnouncement(data))
		members[id] = sarama.ConsumerGroupMemberMetadata{Topics: []string{"t"}, UserData: announced.addTo(data)}
	}
	plan, err := sticky.Plan(members, map[string][]int32{"t": {0, 1, 2, 3, 4, 5, 6, 7}})
	require.NoError(t, err)
	for id, partitions := range before {
		require.Len(t, plan[id], 1)
		require.ElementsMatch(t, partitions, plan[id]["t"])
	}

	_, err = newAnnouncement(map[string]string{"a": strings.Repeat("x", 1<<15)})
	require.ErrorContains(t, err, "shorten")
}

func TestMembersWithAndWithoutAnnouncementShareAGroup(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for rebalances")
	}
	pairs := map[string]string{"rule.targets.allow": "x", "unknown key": "a&b=c"}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for _, order := range [][]map[string]string{{nil, pairs}, {pairs, nil}} { // the first leads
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

			admin, err := NewAdmin(o.Options)
			require.NoError(t, err)
			state, err := admin.DescribeGroup(t.Context(), name)
			admin.Close()
			require.NoError(t, err)
			var got []map[string]string
			for _, m := range state.Members {
				require.Equal(t, []string{name}, m.Subscription.Topics)
				got = append(got, m.Subscription.Announced)
			}
			require.ElementsMatch(t, order, got)
		}
	})
}

func FuzzAnnouncement(f *testing.F) {
	f.Add([]byte(noAssignment), "rule.sources[].retry", "a&b=c;%")
	f.Add(announcement(announcePrefix+"a=%zz").addTo(nil), "", "")
	f.Fuzz(func(t *testing.T, data []byte, key, value string) {
		parseAnnouncement(data) // any program may join a group
		pairs := map[string]string{key: value}
		if a, err := newAnnouncement(pairs); err == nil {
			require.Equal(t, pairs, parseAnnouncement(a.addTo(data)))
		}
	})
}
