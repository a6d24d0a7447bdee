package testkafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// awaitLeaders waits until each reachable leader serves its partitions of the topic. Apache Kafka names a leader in its metadata
// before it creates the log, and until then answers NOT_LEADER_OR_FOLLOWER. The gap can be long, because the broker first
// creates all logs of the same metadata update, including those of other tests.
func (a *admin) awaitLeaders(ctx context.Context, name string) error {
	err := a.agree(ctx, func(node kmsg.Requestor) error {
		topic, err := describe(ctx, node, name)
		if err != nil {
			return err
		}
		led := map[int][]int32{}
		for _, p := range topic.Partitions {
			if p.Leader >= 0 && a.alive(int(p.Leader)) {
				led[int(p.Leader)] = append(led[int(p.Leader)], p.Partition)
			}
		}
		for leader, partitions := range led {
			if err := serves(ctx, a.client.Broker(leader), name, partitions); err != nil {
				return fmt.Errorf("node %d: %w", leader, err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("wait until the leaders serve topic %s: %w", name, err)
	}
	return nil
}

// serves asks a node once for the end offsets of partitions, and returns the first error.
func serves(ctx context.Context, node kmsg.Requestor, name string, partitions []int32) error {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = name
	for _, id := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = id, -1 // -1 asks for the latest offset
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("partition %d: %w", p.Partition, err)
			}
		}
	}
	return nil
}
