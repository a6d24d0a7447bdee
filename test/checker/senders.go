package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// lastSends holds, by producer id, the time that the producer itself put on its last batch, in epoch ms.
type lastSends map[int64]int64

// inFlight reports whether a delivery was a killed process's request in flight: Kafka appended it after the kill, but its
// producer sent neither it nor anything else after the kill. A restarted process has a new producer id.
func (s lastSends) inFlight(c arrived, kill time.Time) bool {
	last, known := s[c.record.ProducerID]
	if !known {
		return false
	}
	return last <= kill.UnixMilli() && c.at > kill.UnixMilli()
}

// readLastSends reads the last batch that each producer of the deliveries wrote to each partition.
func (r *run) readLastSends(ctx context.Context, got map[int][]arrived) (lastSends, error) {
	type writer struct {
		producer int64
		to       topicPartition
	}
	offsets := map[writer]int64{}
	for _, copies := range got {
		for _, c := range copies {
			w := writer{c.record.ProducerID, topicPartition{c.topic, c.partition}}
			offsets[w] = max(offsets[w], c.offset)
		}
	}
	sends := lastSends{}
	for w, offset := range offsets {
		var sent int64
		var err error
		await(ctx, readWait, func() bool {
			sent, err = r.sendTime(ctx, w.to, offset)
			return err == nil
		})
		if err != nil {
			return nil, fmt.Errorf("read the batch at %v/%d: %w", w.to, offset, err)
		}
		sends[w.producer] = max(sends[w.producer], sent)
	}
	return sends, nil
}

// sendTime returns the producer's timestamp on the batch that contains an offset. LogAppendTime overwrites only a batch's
// maximum timestamp. Consumers then hide the first timestamp, so this takes a raw fetch.
func (r *run) sendTime(ctx context.Context, p topicPartition, offset int64) (int64, error) {
	topics, err := kadm.NewClient(r.client).ListTopics(ctx, p.topic)
	if err != nil {
		return 0, err
	}
	topic := topics[p.topic]
	from := kmsg.NewFetchRequestTopicPartition()
	from.Partition = p.partition
	from.FetchOffset = offset
	from.PartitionMaxBytes = 1 // Kafka always returns the whole first batch.
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	resp, err := req.RequestWith(ctx, r.client.Broker(int(topic.Partitions[p.partition].Leader)))
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, errors.Join(errors.New("the response lacks the partition"), kerr.ErrorForCode(resp.ErrorCode))
	}
	fetched := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return 0, err
	}
	var batch kmsg.RecordBatch
	err = batch.ReadFrom(fetched.RecordBatches)
	return batch.FirstTimestamp, err
}
