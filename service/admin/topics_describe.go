package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/topicadmin"
)

// topicDescriber describes topics for a plan. It requests no metadata of a missing topic, which "scheduler dev" would then create.
type topicDescriber struct {
	admin  *kafkaadmin.Admin
	listed map[string]bool // nil until the first lookup
}

// states is like kafkaadmin.Admin.DescribeTopics, but may leave out a missing topic.
func (d *topicDescriber) states(ctx context.Context, names ...string) (map[string]kafkaadmin.TopicState, error) {
	if err := d.list(ctx); err != nil {
		return nil, err
	}
	unlisted := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return d.listed[name] })
	// The list also lacks the topics that ACLs hide. A request for their settings tells them from missing ones, and creates none.
	_, why := d.admin.AllTopicConfigs(ctx, unlisted...)
	isMissing := func(name string) bool { return errors.Is(why[name], connection.ErrUnknownTopic) }
	return d.admin.DescribeTopics(ctx, slices.DeleteFunc(slices.Clone(names), isMissing)...)
}

func (d *topicDescriber) list(ctx context.Context) error {
	if d.listed != nil {
		return nil
	}
	topics, err := d.admin.Topics(ctx)
	if err != nil {
		return err
	}
	d.listed = make(map[string]bool, len(topics))
	for _, t := range topics {
		d.listed[t.Name] = true
	}
	return nil
}

// describe returns nil for a topic that does not exist.
func (d *topicDescriber) describe(ctx context.Context, name string) (*preflight.ExistingTopic, error) {
	states, err := d.states(ctx, name)
	state, found := states[name]
	switch {
	case err != nil:
		return nil, err
	case !found, errors.Is(state.Err, connection.ErrUnknownTopic):
		return nil, nil
	case state.Err != nil:
		return nil, fmt.Errorf("describe topic %s: %w", name, state.Err)
	}
	return new(existingTopic(state, d.configs(ctx, states)[name])), nil
}

// configs returns the settings of the topics that exist, as far as they can be read.
func (d *topicDescriber) configs(ctx context.Context, states map[string]kafkaadmin.TopicState) map[string]map[string]kafkaadmin.ConfigValue {
	all, _ := d.admin.AllTopicConfigs(ctx, slices.Sorted(maps.Keys(states))...)
	return all
}

func existingTopic(state kafkaadmin.TopicState, configs map[string]kafkaadmin.ConfigValue) preflight.ExistingTopic {
	e := preflight.ExistingTopic{Partitions: int32(len(state.Partitions)), Inherited: map[string]bool{}}
	if len(state.Partitions) > 0 {
		// A partition has extra replicas while it is reassigned.
		e.Replication = int16(slices.MinFunc(state.Partitions, func(a, b kafkaadmin.PartitionState) int { return a.Replicas - b.Replicas }).Replicas)
		e.InSync = slices.MinFunc(state.Partitions, func(a, b kafkaadmin.PartitionState) int { return a.InSync - b.InSync }).InSync
	}
	if configs != nil {
		e.Configs = topicadmin.Values(configs)
	}
	for key, value := range configs {
		e.Inherited[key] = !value.Own
	}
	return e
}
