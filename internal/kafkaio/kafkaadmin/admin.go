package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// Admin inspects a cluster and manages topics and groups. It is safe for concurrent use.
type Admin struct {
	handle  *connection.Handle
	options connection.Options
}

// New returns an admin client. It does not connect yet.
func New(o connection.Options) (*Admin, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	return &Admin{handle: o.Open(connection.Delivery), options: o}, nil
}

// Close fails the requests in flight and all later ones.
func (a *Admin) Close() { a.handle.Close() }

// BrokerInfo is one broker of a cluster.
type BrokerInfo struct {
	ID   int32
	Addr string
	Err  error // why connecting failed
}

// ClusterInfo describes a cluster.
type ClusterInfo struct {
	ID      string
	Brokers []BrokerInfo
}

// Cluster describes the cluster and tries to connect to each broker's advertised address.
func (a *Admin) Cluster(ctx context.Context) (ClusterInfo, error) {
	m, err := a.handle.Cluster(ctx)
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("describe the cluster: %w", err)
	}
	info := ClusterInfo{ID: m.ClusterID}
	for _, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		info.Brokers = append(info.Brokers, BrokerInfo{ID: id, Addr: m.Brokers[id]})
	}
	var dials sync.WaitGroup
	for i, b := range info.Brokers {
		dials.Go(func() { _, info.Brokers[i].Err = a.handle.Versions(ctx, b.Addr) })
	}
	dials.Wait()
	return info, nil
}

// ClusterID returns the cluster's id, which may be empty.
func (a *Admin) ClusterID(ctx context.Context) (string, error) {
	m, err := a.handle.Cluster(ctx)
	if err != nil {
		return "", fmt.Errorf("read the cluster id: %w", err)
	}
	return m.ClusterID, nil
}

// atController sends a change to the controller, and returns what outcome makes of the response. It retries only while the change
// is certainly not applied.
func (a *Admin) atController(ctx context.Context, request connection.Request, outcome func() error) error {
	return connection.Retry(ctx, func() error {
		m, err := a.handle.Cluster(ctx)
		if err != nil {
			return err
		}
		addr, ok := m.Brokers[m.Controller]
		if !ok {
			return sarama.ErrNotController
		}
		reached := false
		err = a.handle.Do(ctx, addr, connection.RequestTimeout+connection.DefaultConnectTimeout, func(b *sarama.Broker) (any, error) {
			reached = true
			return request(b)
		})
		if err == nil {
			err = outcome()
		}
		if err != nil && reached && !errors.Is(err, sarama.ErrNotController) {
			return connection.FinalError{Err: err}
		}
		return err
	})
}

func (a *Admin) coordinator(group string) *connection.Coordinator {
	return &connection.Coordinator{Handle: a.handle, Key: group}
}

// atCoordinator sends a change to the group's coordinator, and returns what outcome makes of the response. It does not repeat a
// request whose response is lost.
func (a *Admin) atCoordinator(ctx context.Context, group string, request connection.Request, outcome func(*connection.Coordinator) error) error {
	c := a.coordinator(group)
	return connection.Retry(ctx, func() error {
		reached, err := c.Do(ctx, connection.RequestTimeout, request)
		switch {
		case err == nil:
			return outcome(c)
		case reached:
			return connection.FinalError{Err: err}
		}
		return err
	})
}

// atLeaders groups partitions by their leaders, and calls use for each leader with a connection. It passes a partition without a
// leader to failed, and also those of a leader for which use returns an error.
func (a *Admin) atLeaders(ctx context.Context, m *connection.Metadata, partitions []connection.TopicPartition,
	use func(context.Context, *connection.Conn, []connection.TopicPartition) error, failed func(connection.TopicPartition, error),
) {
	for addr, led := range byLeader(m, partitions, failed) {
		err := a.handle.Borrow(ctx, addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) error { return use(ctx, c, led) })
		if err == nil {
			continue
		}
		for _, p := range led {
			failed(p, err)
		}
	}
}

// byLeader groups partitions by the address of their leader, and calls failed for those that have none.
func byLeader(m *connection.Metadata, partitions []connection.TopicPartition, failed func(connection.TopicPartition, error)) map[string][]connection.TopicPartition {
	led := map[string][]connection.TopicPartition{}
	for _, p := range partitions {
		if addr, err := m.Leader(p); err != nil {
			failed(p, err)
		} else {
			led[addr] = append(led[addr], p)
		}
	}
	return led
}

// partitionsOf lists the partitions of a topic.
func partitionsOf(m *connection.Metadata, topic string) (all []connection.TopicPartition) {
	for p := range m.Topics[topic].Partitions {
		all = append(all, connection.TopicPartition{Topic: topic, Partition: p})
	}
	return all
}
