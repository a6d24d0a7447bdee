package testkafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/wait"
)

const (
	// adminTimeout is the timeout of an admin operation on a busy machine.
	adminTimeout = 90 * time.Second
	// nodeTimeout is the timeout of one request to one node, which may be frozen.
	nodeTimeout  = 2 * time.Second
	pollInterval = 20 * time.Millisecond
)

// admin performs admin operations and waits until every node has seen the result. A test's client may ask any node
// next, and a lagging one would return stale metadata.
type admin struct {
	client *kgo.Client
	*kadm.Client
	alive func(i int) bool // whether the node at the i-th address can answer
}

func newAdmin(addrs []string, alive func(i int) bool, opts ...kgo.Opt) (*admin, error) {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(addrs...),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval }),
		kgo.MetadataMinAge(pollInterval),
		kgo.AlwaysRetryEOF(),
	}, opts...)...)
	if err != nil {
		return nil, fmt.Errorf("connect to %v: %w", addrs, err)
	}
	return &admin{client: client, Client: kadm.NewClient(client), alive: alive}, nil
}

func everyNode(int) bool { return true }

// nodes returns the nodes that are running and not frozen.
func (a *admin) nodes() []kmsg.Requestor {
	var nodes []kmsg.Requestor
	for i, seed := range a.client.SeedBrokers() { // SeedBrokers keeps the order of the addresses, so i is a valid index for alive.
		if a.alive(i) {
			nodes = append(nodes, seed)
		}
	}
	return nodes
}

func (a *admin) close() { a.client.Close() }

func (a *admin) createTopic(ctx context.Context, name string, partitions int, configs map[string]string) error {
	err := a.retryUntilRegistered(ctx, func() error {
		_, err := a.CreateTopic(ctx, int32(partitions), -1, pointers(configs), name)
		return err
	})
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	return a.awaitPartitions(ctx, name, partitions)
}

// retryUntilRegistered calls create, and retries while it fails because the controller has not registered a restarted node yet.
// "Topic already exists" counts as success, because an earlier attempt may have succeeded just before a controller change.
func (a *admin) retryUntilRegistered(ctx context.Context, create func() error) error {
	for {
		err := create()
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil // Each test has its own topic names, so an earlier attempt must have created the topic.
		}
		if !errors.Is(err, kerr.InvalidReplicaAssignment) && !errors.Is(err, kerr.InvalidReplicationFactor) {
			return err
		}
		if !wait.Sleep(ctx, pollInterval) {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

func (a *admin) createTopicOn(ctx context.Context, name string, replicas [][]int32, configs map[string]string) error {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = name
	topic.NumPartitions, topic.ReplicationFactor = -1, -1
	for partition, nodes := range replicas {
		assignment := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		assignment.Partition = int32(partition)
		assignment.Replicas = nodes
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	for key, value := range configs {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = key, new(value)
		topic.Configs = append(topic.Configs, config)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(adminTimeout.Milliseconds())
	req.Topics = append(req.Topics, topic)
	err := a.retryUntilRegistered(ctx, func() error {
		resp, err := req.RequestWith(ctx, a.client)
		if err == nil && len(resp.Topics) == 1 {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("create topic %s on %v: %w", name, replicas, err)
	}
	return a.awaitPartitions(ctx, name, len(replicas))
}

func (a *admin) deleteTopic(ctx context.Context, name string) error {
	if _, err := a.DeleteTopic(ctx, name); err != nil {
		return fmt.Errorf("delete topic %s: %w", name, err)
	}
	return a.await(ctx, name, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == kerr.UnknownTopicOrPartition.Code
	})
}

func (a *admin) addPartitions(ctx context.Context, name string, total int) error {
	resp, err := a.UpdatePartitions(ctx, total, name)
	if err == nil {
		err = resp.Error()
	}
	if err != nil {
		return fmt.Errorf("give topic %s %d partitions: %w", name, total, err)
	}
	return a.awaitPartitions(ctx, name, total)
}

func (a *admin) awaitPartitions(ctx context.Context, name string, partitions int) error {
	return a.await(ctx, name, func(t kmsg.MetadataResponseTopic) bool {
		led := 0
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Leader >= 0 {
				led++
			}
		}
		return led == partitions
	})
}

func (a *admin) await(ctx context.Context, name string, so func(kmsg.MetadataResponseTopic) bool) error {
	err := a.agree(ctx, func(node kmsg.Requestor) error {
		topic, err := describe(ctx, node, name)
		if err == nil && !so(topic) {
			err = fmt.Errorf("%d partitions, %w", len(topic.Partitions), kerr.ErrorForCode(topic.ErrorCode))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("wait until every node knows topic %s as it is now: %w", name, err)
	}
	return nil
}

// agree polls until the callback returns nil for every node. Stopped and frozen nodes are left out.
func (a *admin) agree(ctx context.Context, objection func(kmsg.Requestor) error) error {
	for {
		var problem error
		for _, node := range a.nodes() {
			if err := objection(node); err != nil {
				problem = err
				break
			}
		}
		if problem == nil {
			return nil
		}
		if !wait.Sleep(ctx, pollInterval) {
			return fmt.Errorf("%w: %w", ctx.Err(), problem)
		}
	}
}

func describe(ctx context.Context, node kmsg.Requestor, name string) (kmsg.MetadataResponseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = new(name)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, err
	}
	if len(resp.Topics) != 1 {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("%d answers about topic %s", len(resp.Topics), name)
	}
	return resp.Topics[0], nil
}

// leader returns a partition's leader according to the first node that answers. It bypasses the client's metadata
// cache.
func (a *admin) leader(ctx context.Context, topic string, partition int32) (leader int32, err error) {
	leader = -1
	err = a.first(func(node kmsg.Requestor) error {
		detail, err := describe(ctx, node, topic)
		for _, p := range detail.Partitions {
			if p.Partition == partition && p.ErrorCode == 0 {
				leader = p.Leader
			}
		}
		return err
	})
	if err != nil {
		return -1, fmt.Errorf("ask for the leader of %s/%d: %w", topic, partition, err)
	}
	return leader, nil
}

func (a *admin) coordinator(ctx context.Context, group string) (coordinator int32, err error) {
	err = a.first(func(node kmsg.Requestor) (err error) {
		coordinator, err = coordinatorSeenBy(ctx, node, group)
		return err
	})
	if err != nil {
		return -1, fmt.Errorf("ask for the coordinator of %s: %w", group, err)
	}
	return coordinator, nil
}

// first runs the callback on one node after the other, and stops at the first success.
func (a *admin) first(ask func(kmsg.Requestor) error) error {
	err := errors.New("no node runs")
	for _, node := range a.nodes() {
		if err = ask(node); err == nil {
			return nil
		}
	}
	return err
}

// coordinatorSeenBy returns a group's coordinator according to one node, or -1 if the node knows none.
func coordinatorSeenBy(ctx context.Context, node kmsg.Requestor, group string) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	resp, err := findCoordinator(ctx, node, group)
	switch {
	case err == nil:
		return resp, nil
	case errors.Is(err, kerr.CoordinatorNotAvailable):
		return -1, nil
	default:
		return -1, err
	}
}

// findCoordinator sends a FindCoordinator request, filled in so that it works in every protocol version.
func findCoordinator(ctx context.Context, node kmsg.Requestor, group string) (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey = group
	req.CoordinatorKeys = []string{group}
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return -1, err
	}
	id, code := resp.NodeID, resp.ErrorCode
	for _, c := range resp.Coordinators {
		id, code = c.NodeID, c.ErrorCode
	}
	return id, kerr.ErrorForCode(code)
}

func pointers(configs map[string]string) map[string]*string {
	out := make(map[string]*string, len(configs))
	for key, value := range configs {
		out[key] = &value
	}
	return out
}
