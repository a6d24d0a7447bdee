package setup

import (
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
)

// Named returns the topics of a list if all are given by name, and nil if one is a pattern. A pattern needs the metadata of all
// topics of the cluster.
func Named(topics []string) []string {
	if slices.ContainsFunc(topics, func(topic string) bool { return !delay.ValidTopic(topic) }) {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

// SourceNames is Named for the topics of all sources.
func SourceNames(c *config.Config) []string { return Named(SourceTopics(c)) }

// SourceTopics returns the names and patterns of all sources.
func SourceTopics(c *config.Config) (topics []string) {
	for i := range c.Sources {
		topics = append(topics, c.Sources[i].Topics...)
	}
	return topics
}

// DeadLetterNames is Named for the topics that the DLQ service reads.
func DeadLetterNames(c *config.Config) []string {
	return Named(slices.Concat(c.DeadLetterPatterns(), c.DeadLetterTopics()))
}
