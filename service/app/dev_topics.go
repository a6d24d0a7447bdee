package app

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/dev/sample"
)

// devFilePartitions is the partition count under DevOptions.File. It is no power of two, because partitioners that differ only
// in a hash's sign bit agree on those, and a test would miss that a cancel goes to another partition than its record.
const devFilePartitions = 3

func (o DevOptions) broker(c *config.Config, log *zap.Logger) devbroker.Options {
	b := devbroker.Options{
		Listen: o.Listen, DataDir: o.Data, TopicConfigs: map[string]map[string]string{}, AutoCreateAlways: true, Log: log,
		Advertise: o.Advertise,
	}
	b.DefaultConfigs = func(topic string) map[string]string {
		if c.IsScheduleTopic(topic) {
			return spec.TopicSettings()
		}
		return o.withAppendTime(c, topic, nil)
	}
	// Create the status topic with a short retention and small segments. An auto-created topic would keep reports for a week, and
	// retention frees only whole segments.
	if c.Status.Enabled {
		b.Topics = append(b.Topics, devbroker.Topic{Name: c.StatusTopic(), Partitions: 1})
		b.TopicConfigs[c.StatusTopic()] = map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "3600000", "segment.bytes": "4194304"}
	}
	if o.File != nil {
		o.addFileTopics(&b, c)
	} else {
		o.addExampleTopics(&b, c)
	}
	for _, t := range o.Topics {
		b.Topics = append(b.Topics, devbroker.Topic{Name: t})
	}
	return b
}

// withAppendTime adds LogAppendTime to a source's settings, as "topics create" does. The test clock stamps sources itself.
func (o DevOptions) withAppendTime(c *config.Config, topic string, settings map[string]string) map[string]string {
	if _, isSource := c.SourceFor(topic); !isSource || o.TestClock {
		return settings
	}
	all := map[string]string{"message.timestamp.type": "LogAppendTime"}
	maps.Copy(all, settings)
	return all
}

func (o DevOptions) addExampleTopics(b *devbroker.Options, c *config.Config) {
	b.DefaultPartitions = func(topic string) int {
		if c.IsScheduleTopic(topic) {
			return 1
		}
		return 0
	}
	if o.Sample {
		for _, t := range sample.Topics(c) {
			b.Topics = append(b.Topics, devbroker.Topic{Name: t.Name, Partitions: t.Partitions})
			b.TopicConfigs[t.Name] = o.withAppendTime(c, t.Name, t.Configs)
		}
	}
	b.Topics = append(b.Topics, []devbroker.Topic{{Name: DevDelayTopic}, {Name: DevRetryTopic}, {Name: DevDeadLetters, Partitions: 1}, {Name: DevTarget}}...)
	for _, name := range slices.Concat([]string{DevScheduleTopic}, c.Schedules.Topics, o.Topics) {
		if delay.ValidTopic(name) && c.IsScheduleTopic(name) && b.TopicConfigs[name] == nil {
			b.Topics = append(b.Topics, devbroker.Topic{Name: name, Partitions: 1})
			b.TopicConfigs[name] = spec.TopicSettings()
		}
	}
}

func (o DevOptions) addFileTopics(b *devbroker.Options, c *config.Config) {
	b.Partitions = devFilePartitions
	if c.UsesStateTopic() {
		state := preflight.PlanStateTopic(c.StateTopic(), 1, nil)
		b.Topics = append(b.Topics, devbroker.Topic{Name: state.Name, Partitions: 1})
		b.TopicConfigs[state.Name] = state.Configs
	}
	for _, name := range o.FileTopics(c) {
		b.Topics = append(b.Topics, devbroker.Topic{Name: name})
	}
}

// FileTopics returns the topics that are created for o.File, sorted: those that c or o.Topics names, an example for each
// pattern that is read, and those that belong to them. c is the result of o.Config.
func (o DevOptions) FileTopics(c *config.Config) []string {
	names := slices.Concat(o.Topics, c.Schedules.Topics, c.Targets.Allow, c.DeadLetters.Topics, c.DeadLetterTopics())
	for _, s := range c.Sources {
		names = slices.Concat(names, s.Topics, s.Targets.Allow)
	}
	for _, limit := range c.Targets.Limits {
		names = append(names, limit.TargetPatterns()...)
	}
	var topics []string
	for _, name := range names {
		topics = appendImplied(topics, c, name)
	}
	for _, s := range c.Sources {
		topics = appendExamples(topics, c, s.Topics)
	}
	topics = appendExamples(topics, c, c.DeadLetters.Topics)
	slices.Sort(topics)
	return topics
}

// appendExamples appends a topic for each pattern that matches none, such as orders-delay for *-delay. Without a topic to read,
// dev would never be ready.
func appendExamples(topics []string, c *config.Config, patterns []string) []string {
	example := strings.NewReplacer("*", DevTarget, "?", "0")
	for _, pattern := range patterns {
		if !slices.ContainsFunc(topics, func(name string) bool { return delay.MatchGlob(pattern, name) }) {
			topics = appendImplied(topics, c, example.Replace(pattern))
		}
	}
	return topics
}

// appendImplied appends a topic and those that belong to it. It skips patterns and internal topics.
func appendImplied(topics []string, c *config.Config, name string) []string {
	creatable := delay.ValidTopic(name) && !strings.HasPrefix(name, "__")
	if !creatable || slices.Contains(topics, name) {
		return topics
	}
	topics = append(topics, name)
	if c.IsScheduleTopic(name) {
		source, _ := c.ScheduleSource(name)
		return appendImplied(topics, c, source)
	}
	source, isSource := c.SourceFor(name)
	if !isSource {
		return topics
	}
	business, role := c.Locate(name)
	if schedules := business + config.ScheduleSuffix; role == delay.RoleDelay && c.IsScheduleTopic(schedules) {
		topics = appendImplied(topics, c, schedules)
	}
	topics = appendImplied(topics, c, business)
	return appendImplied(topics, c, cmp.Or(source.DeadLetterTopic, delay.DeadLetterTopic(business)))
}
