package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/kafka/internal/fetch"
)

const (
	// adminBackoff is between two tries of something that a cluster is not ready for yet.
	adminBackoff = 100 * time.Millisecond
	// adminTries bounds them: leaders of a new topic are elected within a second or two.
	adminTries = 50
)

var (
	// ErrUnknownTopic means that a topic does not exist.
	ErrUnknownTopic = connection.ErrUnknownTopic
	// ErrForbidden means that the cluster's ACLs deny an operation.
	ErrForbidden = connection.ErrForbidden
	// ErrNoRecord means that an offset holds no record that a consumer would see.
	ErrNoRecord = fetch.ErrNoRecord
)

// Admin answers the commands' questions about a cluster and makes and deletes topics.
// Every request that is for a certain broker has a connection of its own, so its
// methods may be called by several goroutines.
type Admin struct {
	conf       *sarama.Config
	lookup     *connection.Lookup
	batchLimit int64 // Options.MaxDecompressedBatch
}

// NewAdmin connects to nothing yet.
func NewAdmin(o Options) (*Admin, error) {
	if err := o.forConnection().Validate(); err != nil {
		return nil, err
	}
	conf := o.forConnection().Config("admin")
	return &Admin{conf: conf, lookup: connection.NewLookup(conf, o.Brokers), batchLimit: o.MaxDecompressedBatch}, nil
}

// Close ends what is going on.
func (a *Admin) Close() { a.lookup.Close() }

// BrokerInfo is one broker of a cluster.
type BrokerInfo struct {
	ID   int32
	Addr string
	Err  error // why it cannot be connected to
}

// ClusterInfo is what a cluster says of itself.
type ClusterInfo struct {
	ID         string
	Controller int32 // with KRaft any broker that speaks for it
	Brokers    []BrokerInfo
}

// Cluster describes the cluster and tries to connect to every broker by the address
// that the cluster gives for it, which need not be one that works from here.
func (a *Admin) Cluster(ctx context.Context) (ClusterInfo, error) {
	m, err := a.lookup.Metadata(ctx)
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("describe the cluster: %w", err)
	}
	info := ClusterInfo{ID: m.ClusterID, Controller: m.Controller}
	for _, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		b := BrokerInfo{ID: id, Addr: m.Brokers[id]}
		conn := connection.Conn{Config: a.conf, Addr: b.Addr}
		b.Err = conn.Open(ctx)
		conn.Close()
		info.Brokers = append(info.Brokers, b)
	}
	return info, nil
}

// ClusterID gives the cluster's id; empty: it has none.
func (a *Admin) ClusterID(ctx context.Context) (string, error) {
	m, err := a.lookup.Cluster(ctx)
	if err != nil {
		return "", fmt.Errorf("ask for the cluster's id: %w", err)
	}
	return m.ClusterID, nil
}

// topic looks one topic up.
func (a *Admin) topic(ctx context.Context, name string) (connection.TopicMetadata, map[int32]string, error) {
	m, err := a.lookup.Metadata(ctx, name)
	if err != nil {
		return connection.TopicMetadata{}, nil, err
	}
	t, ok := m.Topics[name]
	if !ok || errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition) {
		return connection.TopicMetadata{}, nil, ErrUnknownTopic
	}
	return t, m.Brokers, t.Err
}

// retryElection tries again what fails only because a leader is just being elected.
func retryElection(ctx context.Context, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if err == nil || !isElection(err) || n == adminTries || !wait.Sleep(ctx, adminBackoff) {
			return err
		}
	}
}

func isElection(err error) bool {
	return errors.Is(err, connection.ErrNoLeader) || errors.Is(err, sarama.ErrLeaderNotAvailable) ||
		errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrNotController) ||
		errors.Is(err, sarama.ErrOffsetNotAvailable)
}

// atController makes a request to the cluster's controller.
func (a *Admin) atController(ctx context.Context, call func(*sarama.Broker) error) error {
	m, err := a.lookup.Cluster(ctx)
	if err != nil {
		return err
	}
	addr, ok := m.Brokers[m.Controller]
	if !ok {
		return sarama.ErrNotController
	}
	conn := connection.Conn{Config: a.conf, Addr: addr}
	defer conn.Close()
	return conn.Do(ctx, connection.RequestTimeout+connection.ConnectTimeout, call)
}

// withCoordinator retries while the group's coordinator moves or loads, or has unstable offsets.
func (a *Admin) withCoordinator(ctx context.Context, group string, try func(*connection.Coordinator) error) error {
	c := &connection.Coordinator{Config: a.conf, Key: group, Lookup: a.lookup}
	defer c.Close()
	for n := 1; ; n++ {
		err := try(c)
		again := connection.CoordinatorMoved(err) || connection.CoordinatorLoading(err) || errors.Is(err, sarama.ErrUnstableOffsetCommit)
		if !again || n == adminTries || !wait.Sleep(ctx, adminBackoff) {
			return err
		}
	}
}

// atCoordinator sends a request to the group's coordinator. request returns the response's error too.
func (a *Admin) atCoordinator(ctx context.Context, group string, request func(*sarama.Broker) error) error {
	return a.withCoordinator(ctx, group, func(c *connection.Coordinator) error {
		var answered error
		_, err := c.Do(ctx, connection.RequestTimeout, func(b *sarama.Broker) error {
			if answered = request(b); connection.IsTransport(answered) {
				return answered
			}
			return nil
		})
		if err == nil {
			err = answered
		}
		if connection.CoordinatorMoved(err) {
			c.Invalidate()
		}
		return err
	})
}
