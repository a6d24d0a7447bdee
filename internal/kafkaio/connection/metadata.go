package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/offset"
)

// Metadata is one broker's view of the cluster.
type Metadata struct {
	ClusterID  string
	Controller int32
	Brokers    map[int32]string // addresses by id
	Topics     map[string]TopicMetadata
}

// TopicMetadata describes a topic. Its Err concerns only this topic, not the whole response.
type TopicMetadata struct {
	Err        error // nil or a sarama.KError
	ID         offset.TopicID
	Internal   bool
	Partitions map[int32]PartitionMetadata
}

// PartitionMetadata describes a partition.
type PartitionMetadata struct {
	Leader int32 // -1: none
	Epoch  int32 // leader epoch
}

// Metadata requests the metadata of the named topics, or of all topics. Unlike sarama's client it caches no
// names and retries no topic, so a bad topic delays no other. An error means that no broker responded.
func (h *Handle) Metadata(ctx context.Context, topics ...string) (*Metadata, error) {
	resp, err := h.AskMetadata(ctx, sarama.NewMetadataRequest(h.Config.Version, topics))
	if err != nil {
		return nil, err
	}
	return ReadMetadata(resp), nil
}

// AskMetadata is like Metadata, for any request. The client learns its brokers from the response.
func (h *Handle) AskMetadata(ctx context.Context, req *sarama.MetadataRequest) (*sarama.MetadataResponse, error) {
	resp, err := Ask(ctx, h, getMetadata, req)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), Unreachable(err))
	}
	h.client.learn(resp.Brokers)
	return resp, nil
}

func getMetadata(b *sarama.Broker, req *sarama.MetadataRequest) (*sarama.MetadataResponse, error) {
	resp, err := b.GetMetadata(req)
	if err == nil && len(resp.Brokers) == 0 {
		err = errors.New("the broker is starting and has no metadata yet")
	}
	return resp, err
}

// Topic returns a topic that has partitions, or else why it has none, such as ErrUnknownTopic.
func (m *Metadata) Topic(name string) (TopicMetadata, error) {
	t, ok := m.Topics[name]
	switch {
	case !ok || errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition):
		return t, ErrUnknownTopic
	case len(t.Partitions) == 0:
		return t, cmp.Or(WrapForbidden(t.Err), ErrNoLeader)
	}
	return t, nil
}

// Leader returns the address of a partition's leader, or ErrNoLeader.
func (m *Metadata) Leader(p TopicPartition) (string, error) {
	state, exists := m.Topics[p.Topic].Partitions[p.Partition]
	addr, known := m.Brokers[state.Leader]
	if !exists || !known {
		return "", ErrNoLeader
	}
	return addr, nil
}

// MetadataAt requests one broker's view of a topic.
func (h *Handle) MetadataAt(ctx context.Context, addr, topic string) (*Metadata, error) {
	var resp *sarama.MetadataResponse
	req := sarama.NewMetadataRequest(h.Config.Version, []string{topic})
	if err := h.Do(ctx, addr, max(LookupTimeout, h.Config.Net.DialTimeout), Call((*sarama.Broker).GetMetadata, req, &resp)); err != nil {
		return nil, err
	}
	return ReadMetadata(resp), nil
}

// ReadMetadata converts a response of AskMetadata.
func ReadMetadata(resp *sarama.MetadataResponse) *Metadata {
	m := &Metadata{
		Controller: resp.ControllerID,
		Brokers:    make(map[int32]string, len(resp.Brokers)),
		Topics:     make(map[string]TopicMetadata, len(resp.Topics)),
	}
	if resp.ClusterID != nil {
		m.ClusterID = *resp.ClusterID
	}
	for _, b := range resp.Brokers {
		m.Brokers[b.ID()] = b.Addr()
	}
	for _, t := range resp.Topics {
		m.Topics[t.Name] = readTopic(t)
	}
	return m
}

func readTopic(t *sarama.TopicMetadata) TopicMetadata {
	tm := TopicMetadata{
		Err:        CodeError(t.Err),
		ID:         offset.TopicID(t.Uuid),
		Internal:   t.IsInternal,
		Partitions: make(map[int32]PartitionMetadata, len(t.Partitions)),
	}
	for _, p := range t.Partitions {
		tm.Partitions[p.ID] = PartitionMetadata{Leader: p.Leader, Epoch: p.LeaderEpoch}
	}
	return tm
}

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// TopicState is a topic's id and partitions, without leaders.
type TopicState struct {
	ID         offset.TopicID
	Partitions []int32 // ascending, including those without a leader
	Err        error   // why the topic has no partitions
}

// Deleted reports whether the topic that had the given id is gone: its name is now unknown, or belongs to a topic with another id.
func (t TopicState) Deleted(id offset.TopicID) bool {
	return errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition) || !t.ID.Matches(id)
}

// Topics returns the state of the named topics, or of all topics if no name is given.
func (h *Handle) Topics(ctx context.Context, names ...string) (map[string]TopicState, error) {
	m, err := h.Metadata(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("read metadata: %w", err)
	}
	states := make(map[string]TopicState, len(m.Topics))
	for name, t := range m.Topics {
		// Include partitions without a leader, because a group can still assign them.
		state := TopicState{ID: t.ID, Err: t.Err, Partitions: slices.Sorted(maps.Keys(t.Partitions))}
		if errors.Is(t.Err, sarama.ErrLeaderNotAvailable) && len(state.Partitions) > 0 {
			state.Err = nil
		}
		states[name] = state
	}
	return states, nil
}

// OffsetsTopic is where brokers store committed offsets.
const OffsetsTopic = "__consumer_offsets"

// Cluster returns the brokers, the controller and the cluster id. Every metadata response has them, so the
// request names a single topic to keep the response small.
func (h *Handle) Cluster(ctx context.Context) (*Metadata, error) {
	return h.Metadata(ctx, OffsetsTopic)
}
