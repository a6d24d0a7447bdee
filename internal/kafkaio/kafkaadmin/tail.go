package kafkaadmin

import (
	"cmp"
	"context"
	"sync"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// Tail is the part of a partition's log from a time on, or why it is unknown.
type Tail struct {
	delay.Part

	ID      offset.TopicID
	Leader  string        // its address
	Offsets kafkaio.Range // with what is not replicated yet, if the leader tells that
	Err     error
}

// EachTail calls each for every partition of a topic, from the first record with a timestamp from since on. It asks all leaders at
// once, and calls each concurrently, so that one that hangs delays no other.
func (a *Admin) EachTail(ctx context.Context, topic string, since int64, each func(Tail)) error {
	m, id, err := a.lookUp(ctx, topic)
	if err != nil {
		return err
	}
	partitions := partitionsOf(m, topic)
	tailOf := func(p connection.TopicPartition, err error) Tail {
		return Tail{Part: delay.Part{Index: p.Partition, Of: int32(len(partitions))}, ID: id, Err: listError(p, err)}
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	for addr, led := range byLeader(m, partitions, func(p connection.TopicPartition, err error) { each(tailOf(p, err)) }) {
		asking.Go(func() {
			list := func(replica int32, at int64) (resp *sarama.OffsetResponse, err error) {
				err = a.handle.Borrow(ctx, addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) error {
					resp, err = listOffsets(ctx, c, led, replica, at)
					return err
				})
				return resp, err
			}
			// The high watermark comes first: it is the start if no replicated record is new enough.
			replicated, err := list(consumerReplica, sarama.OffsetNewest)
			var first, appended *sarama.OffsetResponse
			appendedErr := err
			if err == nil {
				first, err = list(consumerReplica, since)
				appended, appendedErr = list(debuggingReplica, sarama.OffsetNewest) // Services other than Apache Kafka may refuse it.
			}
			for _, p := range led {
				end, endErr := connection.ListedOffset(replicated, err, p)
				from, fromErr := connection.ListedOffset(first, cmp.Or(err, endErr), p)
				if from < 0 {
					from = end
				}
				if more, err := connection.ListedOffset(appended, appendedErr, p); err == nil {
					end = max(end, more)
				}
				tail := tailOf(p, fromErr)
				tail.Leader = addr
				tail.Offsets = kafkaio.Range{From: from, Below: end}
				each(tail)
			}
		})
	}
	return nil
}
