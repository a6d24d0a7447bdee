package group

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
)

const (
	// partitionsKey is the announced key under which a member lists the partition count of each subscribed topic, in the order of
	// its subscription. The group leader needs them, because ACLs may hide another member's topics from it.
	partitionsKey = "group.partitions"
	// countSeparator needs no escaping in a URL query.
	countSeparator = "."
	// maxAnnouncedPartitions bounds the partitions that one member can make the leader assign. Any program may join a group.
	maxAnnouncedPartitions = 1 << 18
)

// topics returns the subscribed topics in the order in which JoinGroup lists them.
func (s subscription) topics() []string { return slices.Sorted(maps.Keys(s)) }

// counts returns the value of partitionsKey.
func (s subscription) counts() string {
	counts := make([]string, 0, len(s))
	for _, topic := range s.topics() {
		counts = append(counts, strconv.Itoa(len(s[topic].Partitions)))
	}
	return strings.Join(counts, countSeparator)
}

// AnnouncedPartitions returns how many partitions each of a member's topics had when the member joined. It returns nil if the
// member did not say so.
func AnnouncedPartitions(member *sarama.ConsumerGroupMemberMetadata) map[string]int {
	fields := strings.Split(parsePairs(member.UserData)[partitionsKey], countSeparator)
	if len(fields) != len(member.Topics) {
		return nil
	}
	counts := make(map[string]int, len(fields))
	total := 0
	for i, field := range fields {
		n, err := strconv.Atoi(field)
		if err != nil || n < 0 || n > maxAnnouncedPartitions-total {
			return nil
		}
		counts[member.Topics[i]] = n
		total += n
	}
	return counts
}

// addAnnounced adds to topics the partitions that the members have announced. It skips the leader's own topics: the leader's
// metadata of them is the newest, and the leader rejoins if they grow.
func addAnnounced(topics map[string][]int32, members map[string]sarama.ConsumerGroupMemberMetadata, own subscription) {
	for _, member := range members {
		for topic, count := range AnnouncedPartitions(&member) {
			if _, watched := own[topic]; watched || count <= len(topics[topic]) {
				continue
			}
			partitions := make([]int32, count)
			for i := range partitions {
				partitions[i] = int32(i)
			}
			topics[topic] = partitions
		}
	}
}
