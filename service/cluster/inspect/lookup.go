package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/topicadmin"
)

// SourceTopics returns the named topics, or all sources if none is named.
func SourceTopics(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, named []string) ([]kafkaadmin.TopicInfo, error) {
	names := named
	if len(named) == 0 {
		names = setup.SourceNames(c)
	}
	all, err := Topics(ctx, admin, setup.Named(names))
	if err != nil {
		return nil, err
	}
	var found []kafkaadmin.TopicInfo
	for _, t := range all {
		if _, source := c.SourceFor(t.Name); slices.Contains(named, t.Name) || len(named) == 0 && source {
			found = append(found, t)
		}
	}
	if err := RequireVisible(ctx, admin, named, TopicNames(found)); err != nil {
		return nil, err
	}
	for _, name := range named {
		if !slices.ContainsFunc(found, func(t kafkaadmin.TopicInfo) bool { return t.Name == name }) {
			return nil, fmt.Errorf("topic %s: %w", name, connection.ErrUnknownTopic)
		}
	}
	return found, nil
}

// MetadataProblem explains an error from decoding a commit's metadata.
func MetadataProblem(err error) string {
	switch {
	case errors.Is(err, offset.ErrNone):
		return "the commit has no metadata: nothing is known to be done above the committed offset"
	case errors.Is(err, offset.ErrForeign):
		return "the metadata is another program's: the group is shared with one, or its offsets were set by hand"
	}
	return err.Error() + ": nothing is known to be done above the committed offset"
}

// PatternFor returns the configuration path of the pattern that makes a topic a source.
func PatternFor(c *config.Config, topic string) (path string, ok bool) {
	src, ok := c.SourceFor(topic)
	if !ok {
		return "", false
	}
	for k, pattern := range src.Topics {
		if delay.MatchGlob(pattern, topic) {
			return fmt.Sprintf("%s.topics[%d]", SourcePath(c, src), k), true
		}
	}
	return "", false
}

// SourcePath returns the configuration path of a source, such as sources[0].
func SourcePath(c *config.Config, src *config.Source) string {
	for i := range c.Sources {
		if &c.Sources[i] == src {
			return fmt.Sprintf("sources[%d]", i)
		}
	}
	return ""
}

// TopicConfigs returns each topic's settings, or why they could not be read.
func TopicConfigs(ctx context.Context, admin *kafkaadmin.Admin, names []string) (settings map[string]map[string]string, why map[string]string) {
	return configTexts(admin.AllTopicConfigs(ctx, names...))
}

func configTexts(all map[string]map[string]kafkaadmin.ConfigValue, failed map[string]error) (settings map[string]map[string]string, why map[string]string) {
	settings = map[string]map[string]string{}
	why = map[string]string{}
	for name, values := range all {
		settings[name] = topicadmin.Values(values)
	}
	for name, err := range failed {
		why[name] = ErrText(err)
	}
	return settings, why
}

func existing(states map[string]kafkaadmin.TopicState) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(states)), func(name string) bool { return states[name].Err != nil })
}

// TopicNames returns the names of topics.
func TopicNames(topics []kafkaadmin.TopicInfo) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}
