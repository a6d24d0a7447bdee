package setup

import (
	"slices"
	"sync"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// ChosenTargets is the set of targets that the configuration has chosen: the sources' business topics, and the topics that an
// allow lists by name. Such a target is no producer's typo, so the records of every source wait for it without limit.
// It is safe for concurrent use.
type ChosenTargets struct {
	config *config.Config
	names  sync.Map // It only grows, so that an incomplete listing cannot dead-letter a backlog.
}

// NewChosenTargets returns the targets that c names. Those of source patterns need AddSources.
func NewChosenTargets(c *config.Config) *ChosenTargets {
	t := &ChosenTargets{config: c}
	names := slices.Clone(c.Targets.Allow)
	for _, s := range c.Sources {
		names = append(names, s.Targets.Allow...)
		for _, topic := range s.Topics {
			business, _ := c.Locate(topic)
			names = append(names, business)
		}
	}
	for _, name := range names {
		if delay.ValidTopic(name) { // A pattern is not.
			t.names.Store(name, nil)
		}
	}
	return t
}

// AddSources adds the business topics of source topics that exist. A pattern such as *-delay alone would choose every name.
func (t *ChosenTargets) AddSources(topics map[string]offset.TopicID) {
	for topic := range topics {
		business, _ := t.config.Locate(topic)
		t.names.LoadOrStore(business, nil)
	}
}

// Has reports whether the configuration has chosen a target.
func (t *ChosenTargets) Has(target string) bool {
	_, ok := t.names.Load(target)
	return ok
}
