package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/deadletter"
	"delay-scheduler/kafka"
)

// deadChart says what dead letters a cluster has to be read.
type deadChart struct{ admin *kafka.Admin }

var _ deadletter.Chart = deadChart{}

// Topics implements deadletter.Chart.
func (c deadChart) Topics(ctx context.Context) ([]string, error) {
	topics, err := c.admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range topics {
		if !t.Internal {
			names = append(names, t.Name)
		}
	}
	return names, nil
}

// Extents implements deadletter.Chart.
func (c deadChart) Extents(ctx context.Context, topics []string, since time.Time) ([]deadletter.Extent, error) {
	cluster, err := c.admin.ClusterID(ctx)
	if err != nil {
		return nil, err
	}
	states, err := c.admin.DescribeTopics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	bounds, why, err := c.admin.BoundsSince(ctx, since, topics...)
	if err != nil {
		return nil, err
	}
	var extents []deadletter.Extent
	for _, topic := range topics {
		switch err := why[topic]; {
		case errors.Is(err, kafka.ErrUnknownTopic):
			return nil, fmt.Errorf("topic %s: %w: the cluster has no such topic", topic, deadletter.ErrUnknown)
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
