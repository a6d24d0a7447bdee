package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/kafka/internal/fetch"
)

// adminTries limits the attempts of an admin request. It is enough to outlast a new topic's leader election, a second or two.
const adminTries = 60

// adminBackoff returns the pause after attempt n, counted from 1. The first pauses are short, because a new topic usually has its
// leaders within milliseconds, and a new group sends nothing until its progress topic has them.
func adminBackoff(n int) time.Duration {
	return min(time.Duration(n)*5*time.Millisecond, 100*time.Millisecond)
}

var (
	// ErrUnknownTopic means that a topic does not exist.
	ErrUnknownTopic = connection.ErrUnknownTopic
	// ErrForbidden means that the cluster's ACLs deny an operation.
	ErrForbidden = connection.ErrForbidden
	// ErrNoRecord means that an offset holds no record that a consumer would see.
	ErrNoRecord = fetch.ErrNoRecord
)

// Admin inspects a cluster and manages topics and groups. It is safe for concurrent use.
type Admin struct {
	conf       *sarama.Config
	lookup     *connection.Lookup
	batchLimit int64 // copied from Options.MaxDecompressedBatch
}

// NewAdmin returns an admin client. It does not connect yet.
func NewAdmin(o Options) (*Admin, error) {
	if err := o.forConnection().Validate(); err != nil {
		return nil, err
	}
	conf := o.forConnection().Config("admin")
	return &Admin{conf: conf, lookup: o.forConnection().NewLookup(conf), batchLimit: o.MaxDecompressedBatch}, nil
}

// Close closes the connection and cancels metadata requests in flight.
func (a *Admin) Close() { a.lookup.Close() }

// BrokerInfo is one broker of a cluster.
type BrokerInfo struct {
	ID   int32
	Addr string
	Err  error // why connecting failed
}

// ClusterInfo describes a cluster.
type ClusterInfo struct {
	ID         string
	Controller int32 // broker id of the controller; under KRaft, an arbitrary broker
	Brokers    []BrokerInfo
}

// Cluster describes the cluster and tries to connect to each broker's advertised address.
func (a *Admin) Cluster(ctx context.Context) (ClusterInfo, error) {
	m, err := a.lookup.Metadata(ctx)
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("describe the cluster: %w", err)
	}
	info := ClusterInfo{ID: m.ClusterID, Controller: m.Controller}
	for _, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		info.Brokers = append(info.Brokers, BrokerInfo{ID: id, Addr: m.Brokers[id]})
	}
	var dials sync.WaitGroup
	for i, b := range info.Brokers {
		dials.Go(func() {
			conn := connection.Conn{Config: a.conf, Addr: b.Addr}
			defer conn.Close()
			info.Brokers[i].Err = conn.Open(ctx)
		})
	}
	dials.Wait()
	return info, nil
}

// ClusterID returns the cluster's id, which may be empty.
func (a *Admin) ClusterID(ctx context.Context) (string, error) {
	m, err := a.lookup.Cluster(ctx)
	if err != nil {
		return "", fmt.Errorf("read the cluster id: %w", err)
	}
	return m.ClusterID, nil
}

func (a *Admin) topic(ctx context.Context, name string) (connection.TopicMetadata, map[int32]string, error) {
	m, err := a.lookup.Metadata(ctx, name)
	if err != nil {
		return connection.TopicMetadata{}, nil, err
	}
	t, ok := m.Topics[name]
	if !ok || errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition) {
		return connection.TopicMetadata{}, nil, ErrUnknownTopic
	}
	return t, m.Brokers, connection.WrapForbidden(t.Err)
}

// retryTransient calls try, and calls it again after a temporary error, such as one caused by a leader election.
func retryTransient(ctx context.Context, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if err == nil || !isTransient(err) || n == adminTries || !wait.Sleep(ctx, adminBackoff(n)) {
			return err
		}
	}
}

func isTransient(err error) bool {
	return errors.Is(err, connection.ErrNoLeader) || errors.Is(err, sarama.ErrLeaderNotAvailable) ||
		errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrNotController) ||
		errors.Is(err, sarama.ErrOffsetNotAvailable) || errors.Is(err, errNoCommitVisible)
}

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
	return conn.Do(ctx, connection.RequestTimeout+connection.DefaultConnectTimeout, call)
}

// withCoordinator calls try with the group's coordinator.
// It retries while the coordinator is moving, loading or throttling, and while the group's offsets are pending in a transaction.
func (a *Admin) withCoordinator(ctx context.Context, group string, try func(*connection.Coordinator) error) error {
	c := &connection.Coordinator{Config: a.conf, Key: group, Lookup: a.lookup}
	defer c.Close()
	for n := 1; ; n++ {
		err := try(c)
		again := connection.CoordinatorMoved(err) || connection.CoordinatorLoading(err) || errors.Is(err, sarama.ErrUnstableOffsetCommit)
		pause := adminBackoff(n)
		if connection.Throttled(err) {
			again = true
			pause = connection.ThrottlePause
		}
		if !again || n == adminTries || !wait.Sleep(ctx, pause) {
			return err
		}
	}
}

// atCoordinator runs request against the group's coordinator. The callback must return any error code in the response as an error.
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
