package inspect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

func TestAssignmentListsOffsetsOfEvenUnassignedPartitions(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		c, topic := settings(t, b.Addrs()...), testkafka.UniqueName(t)+"-delay"
		c.Sources[0].Topics, c.Sources = []string{topic}, c.Sources[:1]
		b.CreateTopic(topic, 2, nil)
		testkafka.ProduceTo(t, b, testkafka.Numbered(topic, 1, 0, 3)...)
		admin, err := setup.Admin(c)
		require.NoError(t, err)
		defer admin.Close()
		require.NoError(t, admin.Commit(t.Context(), c.Group.ID, map[string]map[int32]connection.Committed{topic: {1: {Offset: 2}}}))

		got, err := ReadAssignment(t.Context(), admin, c)
		require.NoError(t, err)
		require.Empty(t, got.Members)
		require.Equal(t, []Partition{{Topic: topic, Committed: -1}, {Topic: topic, Number: 1, Committed: 2, End: 3}}, got.Partitions)
	})
}

func TestAssignmentListsSettingsInWhichEachMemberDiffers(t *testing.T) {
	c := settings(t)
	ours := setup.Announcement(c)
	c.Targets.MaxHops++
	members, owners := membersOf(kafkaadmin.GroupState{Members: []kafkaadmin.GroupMember{
		{ID: "d"},
		{ID: "c", Subscription: &kafkaadmin.Subscription{}},
		{ID: "b", Subscription: &kafkaadmin.Subscription{Announced: setup.Announcement(c), Assigned: map[string][]int32{"t": {1}}}},
		{ID: "a", Subscription: &kafkaadmin.Subscription{Announced: ours, Assigned: map[string][]int32{"t": {0, 2}}}},
	}}, setup.AnnouncedRules(ours))
	require.Equal(t, []Member{
		{ID: "a", Partitions: 2, Known: true, Upgraded: true},
		{ID: "b", Partitions: 1, Known: true, Upgraded: true, Differs: []string{"targets.max_hops"}},
		{ID: "c", Known: true},
		{ID: "d"},
	}, members)
	require.Equal(t, map[string]map[int32]string{"t": {0: "a", 1: "b", 2: "a"}}, owners)
}
