package testkafka

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/wait"
)

// ProduceWithTimestamp sends a record to the partition in its Partition field, with any timestamp in epoch milliseconds.
// franz-go and sarama convert timestamps to nanoseconds, which overflow after the year 2262.
func ProduceWithTimestamp(t testing.TB, e Endpoint, r *kgo.Record, ms int64) {
	t.Helper()
	client := Client(t, e)
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	topics, err := Admin(t, e).ListTopics(ctx, r.Topic)
	require.NoError(t, err)
	require.NoError(t, topics.Error())
	topic := topics[r.Topic]
	req := kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{
		Topic: r.Topic, TopicID: topic.ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: r.Partition, Records: encodeBatch(r, ms)}},
	}}}
	for {
		resp, err := req.RequestWith(ctx, client.Broker(int(topic.Partitions[r.Partition].Leader)))
		require.NoError(t, err)
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		if !kerr.IsRetriable(err) || !wait.Sleep(ctx, pollInterval) { // A new topic's leader may not be ready.
			require.NoError(t, err)
			return
		}
	}
}

// encodeBatch returns an uncompressed batch of one record.
func encodeBatch(r *kgo.Record, ms int64) []byte {
	const lengthEnd, crcStart, crcEnd = 12, 17, 21 // positions in the batch header
	record := kmsg.Record{Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kmsg.Header(h))
	}
	record.Length = int32(len(record.AppendTo(nil)) - 1) // A length of 0 takes one byte.
	batch := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: ms, MaxTimestamp: ms, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: record.AppendTo(nil),
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[crcStart:], crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
