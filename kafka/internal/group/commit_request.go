package group

import (
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
)

// commitSize estimates a commit's size in a request and in the offsets topic.
func commitSize(p pendingCommit) int {
	const fixed = 4 + 8 + 4 + 2 + 2 // partition, offset, epoch, lengths
	return fixed + len(p.Topic) + len(p.Metadata)
}

func (c *committer) request(s *Session, batch []pendingCommit) *sarama.OffsetCommitRequest {
	req := &sarama.OffsetCommitRequest{
		Version:                 7, // with the instance id, and the last one that is not "flexible"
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

// commitTo sends a batch to the coordinator. A commit names its topic only by name, so the
// coordinator is first asked for the topic ids. Commits for a deleted or recreated topic are
// not sent, and are answered as for an unknown topic.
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
	resp, err := b.GetMetadata(sarama.NewMetadataRequest(c.coordinator.Config.Version, slices.Compact(names)))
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

// commitOutcome treats a partition that is missing from the response as retriable.
func commitOutcome(resp *sarama.OffsetCommitResponse, p pendingCommit) (connection.CommitResult, error) {
	code, ok := resp.Errors[p.Topic][p.Partition]
	if !ok {
		return connection.CommitRetry, sarama.ErrIncompleteResponse
	}
	return connection.ClassifyCommit(code), code
}
