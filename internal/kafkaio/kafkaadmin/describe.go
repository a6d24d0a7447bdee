package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// Operations are the ACL operations that the caller may perform, such as READ. Nil means that none were reported.
type Operations []string

// Denies reports whether the broker has reported the operations, and the given one is not among them.
func (o Operations) Denies(operation string) bool { return o != nil && !slices.Contains(o, operation) }

var operationNames = map[int]string{
	3: "READ", 4: "WRITE", 5: "CREATE", 6: "DELETE", 7: "ALTER", 8: "DESCRIBE",
	9: "CLUSTER_ACTION", 10: "DESCRIBE_CONFIGS", 11: "ALTER_CONFIGS", 12: "IDEMPOTENT_WRITE",
}

// operations decodes Kafka's authorized-operations bit field. It returns nil if the broker reported nothing: MinInt32, or 0 from a
// broker without the feature. (0 never means "nothing is allowed", because a broker would not describe such a resource.)
func operations(bits int32) Operations {
	const untold = -1 << 31
	if bits == untold || bits == 0 {
		return nil
	}
	ops := Operations{}
	for _, bit := range slices.Sorted(maps.Keys(operationNames)) {
		if bits&(1<<bit) != 0 {
			ops = append(ops, operationNames[bit])
		}
	}
	return ops
}

// TopicState is the metadata of a topic.
type TopicState struct {
	ID         offset.TopicID
	Partitions []PartitionState // sorted by partition id
	Operations Operations
	Err        error // ErrUnknownTopic, or why it cannot be described
}

// PartitionState is the metadata of a partition.
type PartitionState struct {
	ID               int32
	Leader           int32 // -1: none
	Replicas, InSync int
}

// DescribeTopics describes the named topics. A missing or forbidden topic has its own Err.
func (a *Admin) DescribeTopics(ctx context.Context, names ...string) (map[string]TopicState, error) {
	states, _, err := a.describeTopics(ctx, names)
	return states, err
}

func (a *Admin) describeTopics(ctx context.Context, names []string) (map[string]TopicState, *sarama.MetadataResponse, error) {
	states := make(map[string]TopicState, len(names))
	if len(names) == 0 {
		return states, nil, nil // Kafka would read an empty list as all topics.
	}
	req := sarama.NewMetadataRequest(a.handle.Config.Version, names)
	req.IncludeTopicAuthorizedOperations = req.Version >= 8
	resp, err := a.handle.AskMetadata(ctx, req)
	if err != nil {
		return nil, nil, fmt.Errorf("describe topics: %w", err)
	}
	for _, t := range resp.Topics {
		states[t.Name] = stateOf(t)
	}
	for _, name := range names {
		if _, ok := states[name]; !ok {
			states[name] = TopicState{Err: connection.ErrUnknownTopic}
		}
	}
	return states, resp, nil
}

func stateOf(t *sarama.TopicMetadata) TopicState {
	s := TopicState{ID: offset.TopicID(t.Uuid), Operations: operations(t.TopicAuthorizedOperations), Err: connection.CodeError(t.Err)}
	switch {
	case errors.Is(s.Err, sarama.ErrUnknownTopicOrPartition):
		s.Err = connection.ErrUnknownTopic
	case errors.Is(s.Err, sarama.ErrTopicAuthorizationFailed):
		s.Err = connection.WrapForbidden(s.Err)
	case errors.Is(s.Err, sarama.ErrLeaderNotAvailable) && len(t.Partitions) > 0:
		s.Err = nil // Not an error of the topic: each partition's Leader shows whether it has one.
	}
	for _, p := range t.Partitions {
		state := PartitionState{ID: p.ID, Leader: p.Leader, Replicas: len(p.Replicas), InSync: len(p.Isr)}
		if errors.Is(p.Err, sarama.ErrLeaderNotAvailable) {
			state.Leader = -1
		}
		s.Partitions = append(s.Partitions, state)
	}
	slices.SortFunc(s.Partitions, func(x, y PartitionState) int { return int(x.ID - y.ID) })
	return s
}

// ClusterOperations returns the operations authorized on the cluster resource.
func (a *Admin) ClusterOperations(ctx context.Context) (Operations, error) {
	req := sarama.NewDescribeClusterRequest(a.handle.Config.Version)
	req.IncludeClusterAuthorizedOperations = true
	var resp *sarama.DescribeClusterResponse
	err := a.handle.Optional(ctx, "DescribeCluster", func() (err error) {
		resp, err = connection.Ask(ctx, a.handle, (*sarama.Broker).DescribeCluster, req)
		return err
	})
	if err == nil {
		err = connection.CodeError(resp.Err)
	}
	if err != nil {
		return nil, fmt.Errorf("describe the cluster: %w", err)
	}
	return operations(resp.ClusterAuthorizedOperations), nil
}
