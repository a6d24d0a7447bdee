// Package topicadmin creates the scheduler's topics, and reads and changes their settings. It knows which settings the
// scheduler can work without, and leaves those out if the cluster refuses them, as managed services do. It has no state.
package topicadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
)

// optionalSetting is a topic setting that the scheduler can work without.
type optionalSetting struct {
	key    string
	effect string // what follows if it is left out
}

// optionalSettings is in the order in which the settings are given up.
var optionalSettings = []optionalSetting{
	{key: "segment.ms", effect: "the topic needs more disk"},
	{key: "min.insync.replicas", effect: "the cluster decides how many replicas a write needs"},
	{key: "min.compaction.lag.ms", effect: "a schedule that is changed while no scheduler runs can lose missed runs"},
	{key: "unclean.leader.election.enable", effect: "the cluster decides whether a replica that lacks records can become the leader"},
	{key: "retention.bytes", effect: "the cluster's size limit can delete records of any age"},
}

// optionalIn returns the settings that a change can leave out. A topic that stops being compacted would lose records to its old
// size limit.
func optionalIn(changes map[string]string) []optionalSetting {
	endsCompaction := changes["cleanup.policy"] == "delete"
	return slices.DeleteFunc(slices.Clone(optionalSettings), func(s optionalSetting) bool { return endsCompaction && s.key == "retention.bytes" })
}

// Create creates a topic unless it exists. It returns a warning for each setting that it has left out.
func Create(ctx context.Context, admin *kafkaadmin.Admin, t preflight.PlannedTopic) (created bool, warnings []string, err error) {
	warnings, err = withoutRefused(t.Configs, optionalSettings, func(configs map[string]string) error {
		return admin.CreateTopic(ctx, t.Name, t.Partitions, t.Replication, configs)
	})
	if errors.Is(err, kafkaadmin.ErrTopicExists) {
		return false, nil, nil
	}
	return err == nil, warnings, err
}

// Ensure is like Create, but logs what it has done.
func Ensure(ctx context.Context, admin *kafkaadmin.Admin, t preflight.PlannedTopic, log *zap.Logger) error {
	created, warnings, err := Create(ctx, admin, t)
	if created {
		log.Info("created the "+t.Role+" topic", zap.String("name", t.Name), zap.Int32("partitions", t.Partitions), zap.Int16("replication", t.Replication))
	}
	for _, warning := range warnings {
		log.Warn("the cluster refuses a setting of the "+t.Role+" topic", zap.String("detail", warning))
	}
	return err
}

// Validate returns the error that Create would return, and creates nothing.
func Validate(ctx context.Context, admin *kafkaadmin.Admin, t preflight.PlannedTopic) error {
	_, err := withoutRefused(t.Configs, optionalSettings, func(configs map[string]string) error {
		return admin.ValidateTopic(ctx, t.Name, t.Partitions, t.Replication, configs)
	})
	if errors.Is(err, kafkaadmin.ErrTopicExists) {
		return nil
	}
	return err
}

// Alter changes settings of a topic. It returns those that it has changed, and a warning for each that it has left out.
func Alter(ctx context.Context, admin *kafkaadmin.Admin, name string, configs map[string]string) (changed map[string]string, warnings []string, err error) {
	warnings, err = withoutRefused(configs, optionalIn(configs), func(configs map[string]string) error {
		changed = configs
		if len(configs) == 0 {
			return nil
		}
		return admin.AlterTopic(ctx, name, configs)
	})
	if err != nil {
		return nil, nil, err
	}
	return changed, warnings, nil
}

// withoutRefused calls apply with the settings. While the cluster refuses them, it tries again without each combination of the
// optional ones, because the error does not say in a standard way which setting is refused. No combination is tried before
// its subsets, so a setting that the cluster allows is kept.
func withoutRefused(configs map[string]string, optional []optionalSetting, apply func(map[string]string) error) (warnings []string, err error) {
	optional = slices.DeleteFunc(slices.Clone(optional), func(s optionalSetting) bool { return configs[s.key] == "" })
	var refusals []error // by combination, which has a bit for each setting that is left out
	for combination := range 1 << len(optional) {
		rest := maps.Clone(configs)
		warnings = nil
		for i, s := range optional {
			if bit := 1 << i; combination&bit != 0 {
				delete(rest, s.key)
				warnings = append(warnings, fmt.Sprintf("left out %s=%s, so %s: %v", s.key, configs[s.key], s.effect, refusals[combination&^bit]))
			}
		}
		err = apply(rest)
		if err == nil {
			return warnings, nil
		}
		if !errors.Is(err, kafkaadmin.ErrConfigRefused) {
			break
		}
		refusals = append(refusals, err)
	}
	return nil, err
}

// MarkRefused marks a topic's differences from the plan as optional if the scheduler can work with them and the cluster
// would refuse to change them. It changes nothing in the cluster.
func MarkRefused(ctx context.Context, admin *kafkaadmin.Admin, t *preflight.PlannedTopic) {
	optional := optionalIn(t.Fixes())
	for i := range t.Drift {
		d := &t.Drift[i]
		k := slices.IndexFunc(optional, func(s optionalSetting) bool { return s.key == d.Setting })
		if k < 0 || d.Optional {
			continue
		}
		if err := admin.ValidateAlter(ctx, t.Name, map[string]string{d.Setting: d.Want}); errors.Is(err, kafkaadmin.ErrConfigRefused) {
			d.Optional = d.Risk == ""
			d.Fixable = false
			d.Do = "the cluster refuses it, so " + optional[k].effect
		}
	}
}

// Settings returns the values of the topics' settings, by topic. See kafkaadmin.Admin.TopicConfigs for its errors.
func Settings(ctx context.Context, admin *kafkaadmin.Admin, names ...string) (map[string]map[string]string, error) {
	all, err := admin.TopicConfigs(ctx, names...)
	settings := make(map[string]map[string]string, len(all))
	for name, values := range all {
		settings[name] = Values(values)
	}
	return settings, err
}

// Values returns the values of one topic's settings.
func Values(configs map[string]kafkaadmin.ConfigValue) map[string]string {
	values := make(map[string]string, len(configs))
	for key, v := range configs {
		values[key] = v.Value
	}
	return values
}

// RequireCompacted returns an error if the state topic is known not to be compacted. Reading its settings needs an optional ACL.
func RequireCompacted(ctx context.Context, admin *kafkaadmin.Admin, name string) error {
	settings, _ := Settings(ctx, admin, name)
	if policy, known := settings[name]["cleanup.policy"]; known && policy != "compact" {
		return fmt.Errorf("the state topic %s has cleanup.policy=%s, so pauses would expire: set cleanup.policy=compact", name, policy)
	}
	return nil
}
