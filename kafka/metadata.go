package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/offset"
)

// metadata is what one broker said about the cluster.
type metadata struct {
	clusterID  string
	controller int32
	brokers    map[int32]string // addresses by id
	topics     map[string]topicMetadata
}

// topicMetadata is one topic's part of it. err is the topic's own (unknown,
// unauthorised) and does not touch the other topics of the same answer.
type topicMetadata struct {
	err        error // nil or a sarama.KError
	id         offset.TopicID
	internal   bool
	partitions map[int32]partitionMetadata
}

// partitionMetadata is one partition's part of it.
type partitionMetadata struct {
	err      error // nil or a sarama.KError
	leader   int32 // -1: none
	epoch    int32 // of the leader
	replicas []int32
	inSync   []int32
}

// metadata asks about exactly the named topics, once, or about all if none is named.
// Unlike the library's client it remembers no names and retries no topic: one that
// does not exist, has no leader or is not ours to see costs nothing but its own
// error. The error returned says that no broker could be asked.
func (l *lookup) metadata(ctx context.Context, topics ...string) (*metadata, error) {
	var m *metadata
	err := l.ask(ctx, func(b *sarama.Broker) error {
		resp, err := b.GetMetadata(sarama.NewMetadataRequest(l.config.Version, topics))
		if err != nil {
			return err
		}
		if len(resp.Brokers) == 0 {
			return errors.New("the broker is starting and knows nothing yet")
		}
		l.learn(resp.Brokers)
		m = readMetadata(resp)
		return nil
	})
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return nil, cause
		}
		return nil, unreachable(err)
	}
	return m, nil
}

func readMetadata(resp *sarama.MetadataResponse) *metadata {
	m := &metadata{
		controller: resp.ControllerID,
		brokers:    make(map[int32]string, len(resp.Brokers)),
		topics:     make(map[string]topicMetadata, len(resp.Topics)),
	}
	if resp.ClusterID != nil {
		m.clusterID = *resp.ClusterID
	}
	for _, b := range resp.Brokers {
		m.brokers[b.ID()] = b.Addr()
	}
	for _, t := range resp.Topics {
		m.topics[t.Name] = readTopic(t)
	}
	return m
}

func readTopic(t *sarama.TopicMetadata) topicMetadata {
	tm := topicMetadata{
		err:        kafkaError(t.Err),
		id:         offset.TopicID(t.Uuid),
		internal:   t.IsInternal,
		partitions: make(map[int32]partitionMetadata, len(t.Partitions)),
	}
	for _, p := range t.Partitions {
		tm.partitions[p.ID] = partitionMetadata{err: kafkaError(p.Err), leader: p.Leader, epoch: p.LeaderEpoch, replicas: p.Replicas, inSync: p.Isr}
	}
	return tm
}

// place is a partition.
type place struct {
	topic     string
	partition int32
}

// topicState is what the group needs to know of a topic.
type topicState struct {
	ID         offset.TopicID
	Partitions []int32 // ascending; also those without a leader
	Err        error   // why there are none
}

// deleted says that the topic with that id is gone, whether or not its name exists again.
func (t topicState) deleted(id offset.TopicID) bool {
	return errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition) || !t.ID.Matches(id)
}

// topics describes topics by name; without names, all of them.
func (l *lookup) topics(ctx context.Context, names ...string) (map[string]topicState, error) {
	m, err := l.metadata(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("read metadata: %w", err)
	}
	states := make(map[string]topicState, len(m.topics))
	for name, t := range m.topics {
		// Of leaders, and of what is wrong with them, the group need not know: it shares
		// out partitions that exist.
		state := topicState{ID: t.id, Err: t.err, Partitions: slices.Sorted(maps.Keys(t.partitions))}
		if errors.Is(t.err, sarama.ErrLeaderNotAvailable) && len(state.Partitions) > 0 {
			state.Err = nil
		}
		states[name] = state
	}
	return states, nil
}

// commitsTopic is where brokers store committed offsets.
const commitsTopic = "__consumer_offsets"

// cluster returns the brokers, the controller and the cluster id. Every metadata response
// has them, so it names one topic to keep the response small.
func (l *lookup) cluster(ctx context.Context) (*metadata, error) {
	return l.metadata(ctx, commitsTopic)
}
