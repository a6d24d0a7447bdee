package produce

import (
	"strconv"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

func TestPartitionerMatchesJava(t *testing.T) {
	for key, want := range map[string]int32{"foobar": 6, "order-1": 10, "order-2": 3, "order-42": 0, "abc": 3} {
		require.Equal(t, want, partitionOf([]byte(key), 12), key)
	}
}

func partitionOf(key []byte, partitions int) int32 {
	return delay.Placement{}.Partition(key, int32(partitions))
}

func TestFNV1aMatchesSarama(t *testing.T) {
	theirs := sarama.NewConfig().Producer.Partitioner("t")
	keys := [][]byte{{}, []byte("1468509572224")} // The second hashes to math.MinInt32.
	for i := range 1000 {
		keys = append(keys, []byte("order-"+strconv.Itoa(i)))
	}
	for _, key := range keys {
		for _, partitions := range []int32{1, 6, 7, 50} {
			want, err := theirs.Partition(&sarama.ProducerMessage{Key: sarama.ByteEncoder(key)}, partitions)
			require.NoError(t, err)
			require.Equal(t, want, delay.FNV1a.Place("t", nil).Partition(key, partitions), "%q of %d", key, partitions)
		}
	}
}

// ledTopic returns a topic whose partitions all have a leader.
func ledTopic(partitions int) *topicState {
	t := &topicState{name: "t", count: partitions, limit: DefaultBatchBytes}
	for i := range partitions {
		t.parts = append(t.parts, &partitionState{topic: t, index: int32(i), node: &node{}})
	}
	return t
}

func TestKeylessRecordsStickToOnePartitionPerBatch(t *testing.T) {
	topic := ledTopic(12)
	seen := make(map[int32]bool)
	for range 200 {
		p := topic.keyless()
		for range 5 {
			require.Same(t, p, topic.keyless())
		}
		p.open = newBatch(p, testTime)
		p.closeBatch()
		seen[p.index] = true
	}
	require.Len(t, seen, 12)
}

func TestKeylessRecordsAvoidFailingPartitions(t *testing.T) {
	topic := ledTopic(4)
	topic.parts[0].node = nil
	topic.parts[1].failure.since = testTime
	topic.parts[2].isolation.slow = true
	for range 50 {
		topic.sticky = nil
		require.Equal(t, int32(3), topic.keyless().index)
	}
	// If all partitions are failing, the partitioner picks any and sticks to it.
	topic.parts[3].node = nil
	require.Same(t, topic.keyless(), topic.keyless())
}

// A failing partition rejects records at once. If keyless records were sent to it, they would be retried in a tight loop.
func TestKeylessRecordsPreferSlowToFailingPartition(t *testing.T) {
	topic := ledTopic(3)
	topic.parts[0].isolation.slow, topic.parts[2].isolation.slow = true, true
	for range 50 {
		topic.sticky = topic.parts[1]
		topic.parts[1].failFast.err = &kafkaio.Error{Class: kafkaio.Transient, Err: connection.ErrNoLeader}
		require.NotSame(t, topic.parts[1], topic.keyless())
	}
}
