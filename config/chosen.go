package config

import (
	"fmt"
	"strings"

	"delay-scheduler/delay"
)

// LoadChosen is like Load, but assumes no sources: Sources is empty unless the settings or topics choose some.
//
// topics are business topics. They stand for the sources, group.id, targets.allow and dead_letters.topics that
// "scheduler config init" writes for them, but with the default retry policy. The settings may override the last three, and must
// have no sources.
func LoadChosen(path string, overrides map[string]string, topics ...string) (*Config, error) {
	return choice{only: true, topics: topics}.load(path, overrides)
}

// choice says what an empty list of sources stands for. With the zero value, that is every topic with a conventional name.
type choice struct {
	only   bool // no patterns are assumed
	topics []string
}

// defaults returns the configuration that the settings are applied to. It has no sources.
func (ch choice) defaults() *Config {
	c := Default()
	c.Sources = nil
	if len(ch.topics) == 0 {
		return c
	}
	// The id is derived at every start. With several topics, another order or a new first one would start a second group.
	c.Group.ID = ""
	if len(ch.topics) == 1 {
		c.Group.ID = groupOfTopic(ch.topics[0])
	}
	c.Targets.Allow = nil
	for _, topic := range ch.topics {
		c.Targets.Allow = append(c.Targets.Allow, topic, delay.RedeliveryTopic(topic, "*"))
		c.DeadLetters.Topics = append(c.DeadLetters.Topics, delay.DeadLetterTopic(topic))
	}
	return c
}

func groupOfTopic(topic string) string { return topic + "-scheduler" }

// fillSources sets the sources that an empty list stands for, and reports whether those are the patterns, which nobody chose.
func (ch choice) fillSources(c *Config, p *problems) (assumed bool) {
	switch {
	case len(ch.topics) == 0 && len(c.Sources) == 0:
		c.Sources = Default().Sources
		return true
	case len(ch.topics) == 0:
		return false
	case len(c.Sources) > 0:
		p.add("sources", "", fmt.Sprintf("--topic or %s chooses sources too (%s): remove one of them", topicVariable, strings.Join(ch.topics, ", ")))
	default:
		c.Sources = sourcesOf(ch.topics)
	}
	if c.Group.ID == "" {
		p.add("group.id", "", fmt.Sprintf("several topics need --group-id or SCHEDULER_GROUP_ID, such as %s: "+
			"if a scheduler has read one of them, keep its id", groupOfTopic(ch.topics[0])))
	}
	return false
}

func sourcesOf(topics []string) []Source {
	var delays, retries []string
	for _, topic := range topics {
		layout := delay.DefaultLayout(topic)
		delays = append(delays, layout.Delay...)
		retries = append(retries, layout.Retry...)
	}
	sources := Default().Sources
	sources[0].Topics = delays
	sources[1].Topics = retries
	return sources
}
