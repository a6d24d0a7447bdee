package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/wait"
	"delay-scheduler/offset"
)

// offsetsTimeout bounds one look at the group's offsets.
const offsetsTimeout = 3 * time.Second

// committedOffset is what the group has of a partition; offset -1: nothing.
type committedOffset struct {
	offset   int64
	metadata string
	epoch    offset.Epoch
}

// offsets reads what the group has committed, once. Offsets that a transaction has
// pending are not there yet: sarama.ErrUnstableOffsetCommit.
func (c *groupCoordinator) offsets(ctx context.Context, places []place) (map[place]committedOffset, error) {
	wanted := make(map[string][]int32)
	for _, p := range places {
		wanted[p.topic] = append(wanted[p.topic], p.partition)
	}
	req := sarama.NewOffsetFetchRequest(c.config.Version, c.group, wanted)
	req.RequireStable = true
	var resp *sarama.OffsetFetchResponse
	if _, err := c.do(ctx, offsetsTimeout, call((*sarama.Broker).FetchOffset, req, &resp)); err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	if err := kafkaError(resp.GroupError()); err != nil {
		if coordinatorMoved(err) {
			c.lost()
		}
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	found := make(map[place]committedOffset, len(places))
	for _, p := range places {
		block := resp.GetBlock(p.topic, p.partition)
		if block == nil {
			return nil, fmt.Errorf("read the offset of %s/%d: %w", p.topic, p.partition, sarama.ErrIncompleteResponse)
		}
		switch block.Err {
		case sarama.ErrNoError:
			found[p] = committedOffset{block.Offset, block.Metadata, offset.EpochOf(block.LeaderEpoch)}
		case sarama.ErrUnknownTopicOrPartition:
			found[p] = committedOffset{offset: -1} // deleted since it was claimed
		default:
			if coordinatorMoved(block.Err) {
				c.lost()
			}
			return nil, fmt.Errorf("read the offset of %s/%d: %w", p.topic, p.partition, block.Err)
		}
	}
	return found, nil
}

// awaitOffsets reads until it succeeds or ctx ends. failed is told of every failure.
func (c *groupCoordinator) awaitOffsets(ctx context.Context, places []place, failed func(error)) (map[place]committedOffset, error) {
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		found, err := c.offsets(ctx, places)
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

// commitVerdict is what an answer means for one partition's commit.
type commitVerdict uint8

// Results of a commit.
const (
	commitStored   commitVerdict = iota
	commitFenced                 // the generation is over
	commitGone                   // the topic was deleted
	commitTooLarge               // its metadata is
	commitSplit                  // the request is
	commitAgain                  // try again; it may have been stored
	commitDenied                 // it is not stored, and trying again is of no use
)

// judgeCommit decides what a broker's code means for a commit.
func judgeCommit(code sarama.KError) commitVerdict {
	switch code {
	case sarama.ErrNoError:
		return commitStored
	case sarama.ErrIllegalGeneration, sarama.ErrUnknownMemberId, sarama.ErrFencedInstancedId,
		// Commits of the old generation are taken while a rebalance is prepared. This code
		// is for members that have joined the next one already, which an eager member has
		// only after it is done with the old.
		sarama.ErrRebalanceInProgress:
		return commitFenced
	case sarama.ErrUnknownTopicOrPartition:
		return commitGone
	case sarama.ErrOffsetMetadataTooLarge:
		return commitTooLarge
	case sarama.ErrInvalidCommitOffsetSize:
		return commitSplit
	case sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed, sarama.ErrInvalidGroupId:
		return commitDenied
	default:
		// Among them the coordinator's codes. A broker gives COORDINATOR_NOT_AVAILABLE also
		// when it has appended the offsets and the replicas did not follow in time.
		return commitAgain
	}
}
