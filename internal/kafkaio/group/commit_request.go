package group

import (
	"context"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// commitSize estimates the bytes that a commit takes in a request and in __consumer_offsets.
func commitSize(p pendingCommit) int {
	const fixed = 4 + 8 + 4 + 2 + 2 // partition, offset, epoch, lengths
	return fixed + len(p.Topic) + len(p.Metadata)
}

func (c *committer) request(s *Session, batch []pendingCommit) *sarama.OffsetCommitRequest {
	req := &sarama.OffsetCommitRequest{
		Version:                 7, // the only version that has the instance id and no flexible encoding
		ConsumerGroup:           c.group,
		ConsumerGroupGeneration: s.Generation,
		ConsumerID:              s.Member,
		GroupInstanceId:         c.instance,
	}
	for _, p := range batch {
		req.AddBlockWithLeaderEpoch(p.Topic, p.Partition, p.Offset, p.Epoch.Number(), 0, p.Metadata)
	}
	return req
}

// requestTimeout is half the time allowed for retries, because an unresponsive coordinator may have been replaced.
func (c *committer) requestTimeout() time.Duration { return c.budget / 2 }

// commit sends a batch of commits to the coordinator. An offset commit names its topic but has no topic id, so commit
// first asks the coordinator for the current ids. Commits for a deleted or recreated topic are not sent; the returned response
// has UNKNOWN_TOPIC_OR_PARTITION for them. If reached is true, the commits may have been stored despite an error.
func (c *committer) commit(ctx context.Context, s *Session, batch []pendingCommit) (resp *sarama.OffsetCommitResponse, reached bool, err error) {
	current, stale, err := c.splitByTopicID(ctx, batch)
	resp = &sarama.OffsetCommitResponse{}
	if err == nil && len(current) > 0 {
		reached, err = c.coordinator.Do(ctx, c.requestTimeout(), connection.Call((*sarama.Broker).CommitOffset, c.request(s, current), &resp))
	}
	if err != nil {
		return nil, reached, err
	}
	for _, p := range stale {
		resp.AddError(p.Topic, p.Partition, sarama.ErrUnknownTopicOrPartition)
	}
	return resp, reached, nil
}

// metadata asks the coordinator about topics. While the commits' connection is throttled, it borrows another. Otherwise each
// commit would take two throttle times, and the topic ids would be outdated by one.
func (c *committer) metadata(ctx context.Context, topics []string) (resp *sarama.MetadataResponse, err error) {
	request := connection.Call((*sarama.Broker).GetMetadata, sarama.NewMetadataRequest(c.coordinator.Own.Version, topics), &resp)
	throttled := !c.coordinator.MutedUntil().IsZero()
	if throttled && c.coordinator.Handle.Do(ctx, c.coordinator.Addr(), c.requestTimeout(), request) == nil {
		return resp, nil
	}
	_, err = c.coordinator.Do(ctx, c.requestTimeout(), request)
	return resp, err
}

func (c *committer) splitByTopicID(ctx context.Context, batch []pendingCommit) (current, stale []pendingCommit, err error) {
	var names []string
	for _, p := range batch {
		if p.TopicID != (offset.TopicID{}) {
			names = append(names, p.Topic)
		}
	}
	if len(names) == 0 {
		return batch, nil, nil
	}
	slices.Sort(names)
	resp, err := c.metadata(ctx, slices.Compact(names))
	if err != nil {
		return nil, nil, err
	}
	topics := make(map[string]connection.TopicState, len(resp.Topics))
	for _, t := range resp.Topics {
		topics[t.Name] = connection.TopicState{ID: offset.TopicID(t.Uuid), Err: connection.CodeError(t.Err)}
	}
	for _, p := range batch {
		if topics[p.Topic].Deleted(p.TopicID) {
			stale = append(stale, p)
		} else {
			current = append(current, p)
		}
	}
	return current, stale, nil
}

// commitOutcome classifies one commit's result. A partition that is missing from the response counts as
// retriable.
func commitOutcome(resp *sarama.OffsetCommitResponse, p pendingCommit) (connection.CommitResult, error) {
	code, ok := resp.Errors[p.Topic][p.Partition]
	if !ok {
		return connection.CommitRetry, sarama.ErrIncompleteResponse
	}
	return connection.ClassifyCommit(code), code
}
