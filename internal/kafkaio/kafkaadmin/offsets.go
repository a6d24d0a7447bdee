package kafkaadmin

import (
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// Committed reads a group's offsets for all partitions of the topics. An unknown group has no offsets;
// an unknown topic gives ErrUnknownTopic. It waits briefly for offsets that are pending in a transaction,
// and then fails.
func (a *Admin) Committed(ctx context.Context, group string, topics ...string) (map[string]map[int32]connection.Committed, error) {
	return a.committed(ctx, group, topics, (*connection.Coordinator).Offsets)
}

// LastCommitted is like Committed, but does not wait for open transactions. Use it to observe a running
// group: a busy exactly-once group always has an open transaction.
func (a *Admin) LastCommitted(ctx context.Context, group string, topics ...string) (map[string]map[int32]connection.Committed, error) {
	return a.committed(ctx, group, topics, (*connection.Coordinator).LastOffsets)
}

// LastCommit is like LastCommitted for one partition. Unless fresh is set, it takes one request, to the coordinator that was last known.
func (a *Admin) LastCommit(ctx context.Context, group string, p connection.TopicPartition, fresh bool) (connection.Committed, error) {
	c := &connection.Coordinator{Handle: a.handle, Key: group, Fresh: fresh}
	found, err := committedBy(ctx, c, []connection.TopicPartition{p}, (*connection.Coordinator).LastOffsets)
	if err != nil {
		return connection.Committed{}, fmt.Errorf("read the offsets of group %s: %w", group, connection.Needs(err, acl.Describe, acl.Group, group))
	}
	if commit, ok := found[p]; ok {
		return commit, nil
	}
	return connection.Committed{Offset: -1}, nil
}

type offsetFetch func(*connection.Coordinator, context.Context, []connection.TopicPartition) (map[connection.TopicPartition]connection.Committed, error)

func (a *Admin) committed(ctx context.Context, group string, topics []string, read offsetFetch) (map[string]map[int32]connection.Committed, error) {
	keys, err := a.partitions(ctx, topics)
	if err != nil {
		return nil, err
	}
	found, err := a.committedAt(ctx, group, keys, read)
	if err != nil {
		return nil, fmt.Errorf("read the offsets of group %s: %w", group, connection.Needs(err, acl.Describe, acl.Group, group))
	}
	all := make(map[string]map[int32]connection.Committed, len(topics))
	for _, p := range keys {
		if all[p.Topic] == nil {
			all[p.Topic] = make(map[int32]connection.Committed)
		}
		c, ok := found[p]
		if !ok {
			c.Offset = -1
		}
		all[p.Topic][p.Partition] = c
	}
	return all, nil
}

func (a *Admin) partitions(ctx context.Context, topics []string) (all []connection.TopicPartition, err error) {
	if len(topics) == 0 {
		return nil, nil // Kafka would read an empty list as all topics.
	}
	m, err := a.handle.Metadata(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("look up topics: %w", err)
	}
	for _, name := range topics {
		if _, err := m.Topic(name); err != nil {
			return nil, fmt.Errorf("look up topic %s: %w", name, connection.Needs(err, acl.Describe, acl.Topic, name))
		}
		all = append(all, partitionsOf(m, name)...)
	}
	return all, nil
}

func (a *Admin) committedAt(ctx context.Context, group string, keys []connection.TopicPartition, read offsetFetch) (map[connection.TopicPartition]connection.Committed, error) {
	// Look the coordinator up: a former one that is cut off from the cluster would answer with old offsets.
	return committedBy(ctx, &connection.Coordinator{Handle: a.handle, Key: group, Fresh: true}, keys, read)
}

func committedBy(ctx context.Context, c *connection.Coordinator, keys []connection.TopicPartition, read offsetFetch) (found map[connection.TopicPartition]connection.Committed, err error) {
	err = connection.Retry(ctx, func() (err error) {
		found, err = read(c, ctx, keys)
		return err
	})
	if errors.Is(err, sarama.ErrGroupIDNotFound) {
		return nil, nil
	}
	return found, err
}

// commitRequestBytes keeps a request's commits within one batch of __consumer_offsets, and below the request limit of Azure
// Event Hubs. Both are about 1 MB.
const commitRequestBytes = 256 << 10

// Commit stores offsets for a group. Brokers reject it while the group has members. Many commits take several requests, so
// some may be stored after an error. The error may wrap kafkaio.ErrGone or kafkaio.ErrMetadataTooLarge.
func (a *Admin) Commit(ctx context.Context, group string, commits map[string]map[int32]connection.Committed) error {
	const fixedBytes = 64 // of a commit's record in __consumer_offsets
	batch := map[string]map[int32]connection.Committed{}
	size := 0
	for topic, partitions := range commits {
		for p, c := range partitions {
			if size >= commitRequestBytes {
				if err := a.commitBatch(ctx, group, batch); err != nil {
					return err
				}
				clear(batch)
				size = 0
			}
			if batch[topic] == nil {
				batch[topic] = map[int32]connection.Committed{}
			}
			batch[topic][p] = c
			size += fixedBytes + len(group) + len(topic) + len(c.Metadata)
		}
	}
	return a.commitBatch(ctx, group, batch)
}

func (a *Admin) commitBatch(ctx context.Context, group string, commits map[string]map[int32]connection.Committed) error {
	req := &sarama.OffsetCommitRequest{Version: 7, ConsumerGroup: group, ConsumerGroupGeneration: sarama.GroupGenerationUndefined}
	for topic, partitions := range commits {
		for p, c := range partitions {
			req.AddBlockWithLeaderEpoch(topic, p, c.Offset, c.Epoch.Number(), 0, c.Metadata)
		}
	}
	var resp *sarama.OffsetCommitResponse
	err := a.atCoordinator(ctx, group, connection.Call((*sarama.Broker).CommitOffset, req, &resp), func(c *connection.Coordinator) error {
		for topic, partitions := range commits {
			for p := range partitions {
				code, ok := resp.Errors[topic][p]
				if !ok {
					return sarama.ErrIncompleteResponse
				}
				if err := c.Check(code); err != nil {
					return fmt.Errorf("%s/%d: %w", topic, p, err)
				}
			}
		}
		return nil
	})
	switch {
	case errors.Is(err, sarama.ErrUnknownTopicOrPartition):
		err = fmt.Errorf("%w: %w", kafkaio.ErrGone, err)
	case errors.Is(err, sarama.ErrOffsetMetadataTooLarge):
		err = fmt.Errorf("%w: %w", kafkaio.ErrMetadataTooLarge, err)
	}
	if err != nil {
		return fmt.Errorf("commit to group %s: %w", group, connection.Needs(err, acl.Read, acl.Group, group))
	}
	return nil
}

// Lag is how far a group is behind the end of a topic.
type Lag struct {
	Offsets int64
	// Next is the next offset to read, for each lagging partition.
	Next map[int32]int64
}

// Lags returns a group's lag per topic. Partitions without a commit are skipped, because where the group would start on them
// depends on its auto.offset.reset. It may return ErrForbidden.
func (a *Admin) Lags(ctx context.Context, group string, topics map[string]map[int32]Bounds) (map[string]Lag, error) {
	var keys []connection.TopicPartition
	for name, partitions := range topics {
		for p := range partitions {
			keys = append(keys, connection.TopicPartition{Topic: name, Partition: p})
		}
	}
	lags := map[string]Lag{}
	if len(keys) == 0 {
		return lags, nil
	}
	found, err := a.committedAt(ctx, group, keys, (*connection.Coordinator).Offsets)
	if err != nil {
		return nil, fmt.Errorf("read the offsets of group %s: %w", group, connection.Needs(err, acl.Describe, acl.Group, group))
	}
	for p, c := range found {
		if c.Offset < 0 {
			continue
		}
		lag, ok := lags[p.Topic]
		if !ok {
			lag.Next = map[int32]int64{}
		}
		b := topics[p.Topic][p.Partition]
		if next := max(c.Offset, b.Start); next < b.End {
			lag.Offsets += b.End - next
			lag.Next[p.Partition] = next
		}
		lags[p.Topic] = lag
	}
	return lags, nil
}
