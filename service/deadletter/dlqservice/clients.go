package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/deadletter"
)

type clients struct {
	admin   *kafkaadmin.Admin
	fetcher *fetch.Fetcher
}

func newClients(o fetch.Options, log *zap.Logger) (c clients, err error) {
	if c.admin, err = kafkaadmin.New(o.Options); err != nil {
		return c, err
	}
	// Register no fetch metrics: their names equal those of the scheduler's fetcher, and dashboards would add the two up.
	if c.fetcher, err = fetch.New(o, log, nil); err != nil {
		c.admin.Close()
	}
	return c, err
}

func (c clients) close() {
	c.fetcher.Close()
	c.admin.Close()
}

type metadata struct{ admin *kafkaadmin.Admin }

// Topics implements deadletter.OffsetLister.
func (m metadata) Topics(ctx context.Context) ([]string, error) {
	topics, err := m.admin.Topics(ctx)
	return inspect.TopicNames(slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return t.Internal })), err
}

// Extents implements deadletter.OffsetLister.
func (m metadata) Extents(ctx context.Context, topics []string, since time.Time) ([]deadletter.Extent, error) {
	cluster, err := m.admin.ClusterID(ctx)
	if err != nil {
		return nil, err
	}
	states, err := m.admin.DescribeTopics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	bounds, why, err := m.admin.BoundsSince(ctx, since, topics...)
	if err != nil {
		return nil, err
	}
	var extents []deadletter.Extent
	for _, topic := range topics {
		switch err := why[topic]; {
		case errors.Is(err, connection.ErrUnknownTopic):
			return nil, fmt.Errorf("topic %s: %w: the cluster has no such topic", topic, deadletter.ErrUnknown)
		case errors.Is(err, connection.ErrForbidden):
			return nil, acl.Missing(acl.Read, acl.Topic, topic)
		case err != nil:
			return nil, fmt.Errorf("list the offsets of topic %s: %w", topic, err)
		}
		for _, p := range states[topic].Partitions {
			b := bounds[topic][p.ID]
			log := deadletter.Log{Cluster: cluster, TopicID: states[topic].ID, Topic: topic, Partition: p.ID}
			extents = append(extents, deadletter.Extent{Log: log, From: b.Start, Below: b.Stable})
		}
	}
	return extents, nil
}

// Look implements deadletter.Topics.
func (m metadata) Look(ctx context.Context, names ...string) (map[string]deadletter.TopicFacts, error) {
	states, err := m.admin.DescribeTopics(ctx, names...)
	facts := make(map[string]deadletter.TopicFacts, len(states))
	for name, s := range states {
		f := deadletter.TopicFacts{ID: s.ID, Missing: errors.Is(s.Err, connection.ErrUnknownTopic)}
		switch {
		case errors.Is(s.Err, connection.ErrForbidden), s.Operations.Denies("WRITE"):
			f.Closed = acl.Missing(acl.Write, acl.Topic, name).Error()
		case s.Err != nil && !f.Missing:
			f.Closed = s.Err.Error()
		}
		facts[name] = f
	}
	return facts, err
}

// maxMessageBytes returns a topic's max.message.bytes, or about Kafka's default if the brokers refuse to tell it.
func (m metadata) maxMessageBytes(ctx context.Context, topic string) (int, error) {
	configs, err := m.admin.TopicConfigs(ctx, topic)
	if err != nil && (ctx.Err() != nil || group.Unanswered(err)) {
		return 0, err
	}
	if limit, err := strconv.Atoi(configs[topic]["max.message.bytes"].Value); err == nil {
		return limit, nil
	}
	return 1 << 20, nil
}
