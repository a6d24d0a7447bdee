package group

import (
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

func TestExtraJoinGroupUserDataKeepsStickyAssignment(t *testing.T) {
	announced, err := newAnnouncement(map[string]string{"rule.a": "1"})
	require.NoError(t, err)
	sticky := sarama.NewBalanceStrategySticky()
	before := map[string][]int32{"new": {0, 3, 4, 7}, "old": {1, 2, 5, 6}}
	members := map[string]sarama.ConsumerGroupMemberMetadata{}
	for id, partitions := range before {
		data, err := sticky.AssignmentData(id, map[string][]int32{"t": partitions}, 3)
		require.NoError(t, err)
		require.Nil(t, ParseAnnouncement(data))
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

func FuzzAnnouncement(f *testing.F) {
	f.Add([]byte(noAssignment), "rule.sources[].retry", "a&b=c;%")
	f.Add(announcement(announcePrefix+"a=%zz").addTo(nil), "", "")
	for _, counts := range []string{"3.12", "3", "-1.2", "1.9223372036854775807"} {
		f.Add([]byte(noAssignment), "", counts)
	}
	f.Fuzz(func(t *testing.T, data []byte, key, value string) {
		ParseAnnouncement(data) // Any program may join a group, so no input may panic.
		pairs := map[string]string{key: value}
		if a, err := newAnnouncement(pairs); err == nil {
			require.Equal(t, pairs, parsePairs(a.addTo(data)))
		}
		if a, err := newAnnouncement(map[string]string{partitionsKey: value}); err == nil {
			require.Nil(t, ParseAnnouncement(a.addTo(data)))
			counts := AnnouncedPartitions(&sarama.ConsumerGroupMemberMetadata{Topics: []string{"a", "b"}, UserData: a.addTo(data)})
			require.GreaterOrEqual(t, min(counts["a"], counts["b"]), 0)
			require.LessOrEqual(t, counts["a"]+counts["b"], maxAnnouncedPartitions)
		}
	})
}
