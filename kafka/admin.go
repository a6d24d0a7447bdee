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
)

const (
	// settlePause is between two tries of something that a cluster is not ready for yet.
	settlePause = 100 * time.Millisecond
	// settleTries bounds them: leaders of a new topic are elected within a second or two.
	settleTries = 50
)

// Admin answers the commands' questions about a cluster and makes and deletes topics.
// Every request that is for a certain broker has a connection of its own, so its
// methods may be called by several goroutines.
type Admin struct {
	conf       *sarama.Config
	lookup     *lookup
	batchLimit int64 // Options.MaxDecompressedBatch
}

// NewAdmin connects to nothing yet.
func NewAdmin(o Options) (*Admin, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	conf := o.config("admin")
	return &Admin{conf: conf, lookup: newLookup(conf, o.Brokers), batchLimit: o.MaxDecompressedBatch}, nil
}

// Close ends what is going on.
func (a *Admin) Close() { a.lookup.close() }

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
	m, err := a.lookup.metadata(ctx)
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("describe the cluster: %w", err)
	}
	info := ClusterInfo{ID: m.clusterID, Controller: m.controller}
	for _, id := range slices.Sorted(maps.Keys(m.brokers)) {
		b := BrokerInfo{ID: id, Addr: m.brokers[id]}
		conn := connection{config: a.conf, addr: b.Addr}
		b.Err = conn.open(ctx)
		conn.close()
		info.Brokers = append(info.Brokers, b)
	}
	return info, nil
}

// ClusterID gives the cluster's id; empty: it has none.
func (a *Admin) ClusterID(ctx context.Context) (string, error) {
	m, err := a.lookup.cluster(ctx)
	if err != nil {
		return "", fmt.Errorf("ask for the cluster's id: %w", err)
	}
	return m.clusterID, nil
}

// topic looks one topic up.
func (a *Admin) topic(ctx context.Context, name string) (topicMetadata, map[int32]string, error) {
	m, err := a.lookup.metadata(ctx, name)
	if err != nil {
		return topicMetadata{}, nil, err
	}
	t, ok := m.topics[name]
	if !ok || errors.Is(t.err, sarama.ErrUnknownTopicOrPartition) {
		return topicMetadata{}, nil, ErrUnknownTopic
	}
	return t, m.brokers, t.err
}

// whenSettled tries again what fails only because a leader is just being elected.
func whenSettled(ctx context.Context, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if err == nil || !isUnsettled(err) || n == settleTries || !wait.Sleep(ctx, settlePause) {
			return err
		}
	}
}

func isUnsettled(err error) bool {
	return errors.Is(err, errLeaderless) || errors.Is(err, sarama.ErrLeaderNotAvailable) ||
		errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrNotController) ||
		errors.Is(err, sarama.ErrOffsetNotAvailable)
}

// atController makes a request to the cluster's controller.
func (a *Admin) atController(ctx context.Context, call func(*sarama.Broker) error) error {
	m, err := a.lookup.cluster(ctx)
	if err != nil {
		return err
	}
	addr, ok := m.brokers[m.controller]
	if !ok {
		return sarama.ErrNotController
	}
	conn := connection{config: a.conf, addr: addr}
	defer conn.close()
	return conn.do(ctx, requestTimeout+connectTimeout, call)
}

// withCoordinator retries while the group's coordinator moves or loads, or has unstable offsets.
func (a *Admin) withCoordinator(ctx context.Context, group string, try func(*groupCoordinator) error) error {
	c := &groupCoordinator{config: a.conf, group: group, lookup: a.lookup}
	defer c.close()
	for n := 1; ; n++ {
		err := try(c)
		again := coordinatorMoved(err) || coordinatorBusy(err) || errors.Is(err, sarama.ErrUnstableOffsetCommit)
		if !again || n == settleTries || !wait.Sleep(ctx, settlePause) {
			return err
		}
	}
}

// atCoordinator sends a request to the group's coordinator. request returns the response's error too.
func (a *Admin) atCoordinator(ctx context.Context, group string, request func(*sarama.Broker) error) error {
	return a.withCoordinator(ctx, group, func(c *groupCoordinator) error {
		var answered error
		_, err := c.do(ctx, requestTimeout, func(b *sarama.Broker) error {
			if answered = request(b); isTransport(answered) {
				return answered
			}
			return nil
		})
		if err == nil {
			err = answered
		}
		if coordinatorMoved(err) {
			c.lost()
		}
		return err
	})
}
