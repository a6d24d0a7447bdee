package connection

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/wait"
	"delay-scheduler/offset"
)

// OffsetsTimeout bounds one look at the group's offsets.
const OffsetsTimeout = 3 * time.Second

// Committed is what the group has of a partition; offset -1: nothing.
type Committed struct {
	Offset   int64
	Metadata string
	Epoch    offset.Epoch
}

// Offsets reads what the group has committed, once. Offsets that a transaction has
// pending are not there yet: sarama.ErrUnstableOffsetCommit.
func (c *Coordinator) Offsets(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Committed, error) {
	wanted := make(map[string][]int32)
	for _, p := range partitions {
		wanted[p.Topic] = append(wanted[p.Topic], p.Partition)
	}
	req := sarama.NewOffsetFetchRequest(c.Config.Version, c.Key, wanted)
	req.RequireStable = true
	var resp *sarama.OffsetFetchResponse
	if _, err := c.Do(ctx, OffsetsTimeout, Call((*sarama.Broker).FetchOffset, req, &resp)); err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	if err := CodeError(resp.GroupError()); err != nil {
		if CoordinatorMoved(err) {
			c.Invalidate()
		}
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
			found[p] = Committed{block.Offset, block.Metadata, offset.EpochOf(block.LeaderEpoch)}
		case sarama.ErrUnknownTopicOrPartition:
			found[p] = Committed{Offset: -1} // deleted since it was claimed
		default:
			if CoordinatorMoved(block.Err) {
				c.Invalidate()
			}
			return nil, fmt.Errorf("read the offset of %s/%d: %w", p.Topic, p.Partition, block.Err)
		}
	}
	return found, nil
}

// AwaitOffsets reads until it succeeds or ctx ends. failed is told of every failure.
func (c *Coordinator) AwaitOffsets(ctx context.Context, partitions []TopicPartition, failed func(error)) (map[TopicPartition]Committed, error) {
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		found, err := c.Offsets(ctx, partitions)
		if err == nil {
			return found, nil
		}
		if !errors.Is(err, sarama.ErrUnstableOffsetCommit) {
			failed(err)
		}
		if !wait.Sleep(ctx, backoff) {
			return nil, context.Cause(ctx)
		}
	}
}

// CommitResult is what an answer means for one partition's commit.
type CommitResult uint8

// Results of a commit.
const (
	CommitStored   CommitResult = iota
	CommitFenced                // the generation is over
	CommitGone                  // the topic was deleted
	CommitTooLarge              // its metadata is
	CommitSplit                 // the request is
	CommitRetry                 // try again; it may have been stored
	CommitDenied                // it is not stored, and trying again is of no use
)

// ClassifyCommit decides what a broker's code means for a commit.
func ClassifyCommit(code sarama.KError) CommitResult {
	switch code {
	case sarama.ErrNoError:
		return CommitStored
	case sarama.ErrIllegalGeneration, sarama.ErrUnknownMemberId, sarama.ErrFencedInstancedId,
		// Commits of the old generation are taken while a rebalance is prepared. This code
		// is for members that have joined the next one already, which an eager member has
		// only after it is done with the old.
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
		// Among them the coordinator's codes. A broker gives COORDINATOR_NOT_AVAILABLE also
		// when it has appended the offsets and the replicas did not follow in time.
		return CommitRetry
	}
}
