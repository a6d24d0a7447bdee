package group

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// previousOwners holds the member that reports each partition from the latest generation.
type previousOwners map[connection.TopicPartition]string

func (o previousOwners) of(topic string, partition int32) string {
	return o[connection.TopicPartition{Topic: topic, Partition: partition}]
}

// readPrevious reads the members' previous assignments. It also returns the members as sarama may see them, without the topics
// that they have dropped: sarama would return those partitions to a member that missed a generation, or give them to nobody.
func (s *strategy) readPrevious(members map[string]sarama.ConsumerGroupMemberMetadata) (previousOwners, map[string]sarama.ConsumerGroupMemberMetadata, error) {
	owners := previousOwners{}
	generations := map[string]int32{}
	cleaned := maps.Clone(members)
	for _, id := range slices.Sorted(maps.Keys(members)) {
		member := members[id]
		topics, generation := parseAssignment(member.UserData)
		maps.DeleteFunc(topics, func(topic string, _ []int32) bool { return !slices.Contains(member.Topics, topic) })
		generations[id] = generation
		for topic, partitions := range topics {
			for _, partition := range partitions {
				if rival := owners.of(topic, partition); rival == "" || generations[rival] < generation {
					owners[connection.TopicPartition{Topic: topic, Partition: partition}] = id
				}
			}
		}
		data, err := s.BalanceStrategy.AssignmentData(id, topics, generation)
		if err != nil {
			return nil, nil, err
		}
		member.UserData = data
		cleaned[id] = member
	}
	return owners, cleaned, nil
}

// parseAssignment decodes the sticky assignor's user data as far as it is whole. sarama does not export its decoder.
func parseAssignment(data []byte) (topics map[string][]int32, generation int32) {
	rest := bytes.NewBuffer(data)
	next := func() int32 {
		n := int32(-1)
		_ = binary.Read(rest, binary.BigEndian, &n) // The end of the data reads as -1: no entries, or no generation.
		return n
	}
	topics = map[string][]int32{}
	for n := next(); n > 0 && rest.Len() >= 2; n-- {
		size := binary.BigEndian.Uint16(rest.Next(2))
		topic := string(rest.Next(int(size)))
		for count := next(); count > 0 && rest.Len() >= 4; count-- {
			topics[topic] = append(topics[topic], next())
		}
	}
	return topics, next()
}
