package group

import (
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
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

// commitTo sends a batch of commits to the coordinator. An offset commit names its topic but has no topic id, so commitTo
// first asks the coordinator for the current ids. Commits for a deleted or recreated topic are not sent; the returned response
// has UNKNOWN_TOPIC_OR_PARTITION for them.
func (c *committer) commitTo(b *sarama.Broker, s *Session, batch []pendingCommit) (*sarama.OffsetCommitResponse, error) {
	current, stale, err := c.splitByTopicID(b, batch)
	resp := &sarama.OffsetCommitResponse{}
	if err == nil && len(current) > 0 {
		resp, err = b.CommitOffset(c.request(s, current))
	}
	if err != nil {
		return nil, err
	}
	for _, p := range stale {
		resp.AddError(p.Topic, p.Partition, sarama.ErrUnknownTopicOrPartition)
	}
	return resp, nil
}

func (c *committer) splitByTopicID(b *sarama.Broker, batch []pendingCommit) (current, stale []pendingCommit, err error) {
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
	resp, err := b.GetMetadata(sarama.NewMetadataRequest(c.coordinator.Own.Version, slices.Compact(names)))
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
