package connection

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
)

// OffsetsTimeout bounds one OffsetFetch or DescribeGroups request.
const OffsetsTimeout = 3 * time.Second

// Committed is a group's commit for a partition. Offset is -1 if there is none.
type Committed struct {
	Offset   int64
	Metadata string
	Epoch    offset.Epoch // the leader epoch, with which a reader detects a truncation of the log
}

// Offsets fetches the group's committed offsets, without retrying.
// It returns sarama.ErrUnstableOffsetCommit if an open transaction has an offset for one of the partitions.
func (c *Coordinator) Offsets(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Committed, error) {
	return c.fetchOffsets(ctx, partitions, true)
}

// LastOffsets is like Offsets, but ignores offsets that are pending in a transaction.
func (c *Coordinator) LastOffsets(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Committed, error) {
	return c.fetchOffsets(ctx, partitions, false)
}

func (c *Coordinator) fetchOffsets(ctx context.Context, partitions []TopicPartition, stable bool) (map[TopicPartition]Committed, error) {
	wanted := make(map[string][]int32)
	for _, p := range partitions {
		wanted[p.Topic] = append(wanted[p.Topic], p.Partition)
	}
	req := sarama.NewOffsetFetchRequest(c.Handle.Config.Version, c.Key, wanted)
	req.RequireStable = stable
	var resp *sarama.OffsetFetchResponse
	if _, err := c.Do(ctx, OffsetsTimeout, Call((*sarama.Broker).FetchOffset, req, &resp)); err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	if err := c.Check(resp.GroupError()); err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	found := make(map[TopicPartition]Committed, len(partitions))
	for _, p := range partitions {
		block := resp.GetBlock(p.Topic, p.Partition)
		if block == nil {
			return nil, fmt.Errorf("read the offset of %s/%d: %w", p.Topic, p.Partition, sarama.ErrIncompleteResponse)
		}
		switch block.Err {
		case sarama.ErrNoError:
			found[p] = Committed{block.Offset, block.Metadata, committedEpoch(block)}
		case sarama.ErrUnknownTopicOrPartition:
			found[p] = Committed{Offset: -1} // The topic was deleted after it was assigned.
		default:
			return nil, fmt.Errorf("read the offset of %s/%d: %w", p.Topic, p.Partition, c.Check(block.Err))
		}
	}
	return found, nil
}

// AwaitOffsets fetches the group's committed offsets, and retries until it succeeds or ctx ends.
// It passes each error to the callback, except ErrUnstableOffsetCommit, which only means that a transaction is still open.
func (c *Coordinator) AwaitOffsets(ctx context.Context, partitions []TopicPartition, failed func(error)) (map[TopicPartition]Committed, error) {
	for tries := 0; ; tries++ {
		found, err := c.Offsets(ctx, partitions)
		if err == nil {
			return found, nil
		}
		if !errors.Is(err, sarama.ErrUnstableOffsetCommit) {
			failed(err)
		}
		if !wait.Sleep(ctx, wait.Backoff(50*time.Millisecond, time.Second, tries)) {
			return nil, context.Cause(ctx)
		}
	}
}

// CommitResult classifies the response to a plain or transactional offset commit.
type CommitResult uint8

// Results of a commit.
const (
	CommitStored   CommitResult = iota
	CommitFenced                // the member's group generation has ended
	CommitGone                  // the coordinator does not know the topic, which may have been deleted
	CommitTooLarge              // the commit's metadata string is too large
	CommitSplit                 // the request is too large, and must be split
	CommitRetry                 // try again; the commit may have been stored
	CommitDenied                // not stored and not retriable
)

// ClassifyCommit maps an error code to a result.
func ClassifyCommit(code sarama.KError) CommitResult {
	switch code {
	case sarama.ErrNoError:
		return CommitStored
	case sarama.ErrIllegalGeneration, sarama.ErrUnknownMemberId, sarama.ErrFencedInstancedId,
		// REBALANCE_IN_PROGRESS counts as fenced, because a commit gets this code only once the next generation has been formed.
		// Earlier in a rebalance, brokers still accept the old generation's commits.
		sarama.ErrRebalanceInProgress:
		return CommitFenced
	case sarama.ErrUnknownTopicOrPartition:
		return CommitGone
	case sarama.ErrOffsetMetadataTooLarge:
		return CommitTooLarge
	case sarama.ErrInvalidCommitOffsetSize:
		return CommitSplit
	case sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed, sarama.ErrInvalidGroupId:
		return CommitDenied
	default:
		// The commit may have been stored: even COORDINATOR_NOT_AVAILABLE can follow a write whose replication timed out.
		return CommitRetry
	}
}

// committedEpoch keeps the spelling of a placeholder's unknown epoch, which is a member's sign of life.
func committedEpoch(block *sarama.OffsetFetchResponseBlock) offset.Epoch {
	if block.Metadata == offset.Candidate && block.LeaderEpoch < 0 {
		return offset.EpochVariant(int(-1 - block.LeaderEpoch))
	}
	return offset.EpochOf(block.LeaderEpoch)
}
