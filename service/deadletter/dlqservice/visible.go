package dlqservice

import (
	"context"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
)

// lister is a deadletter.OffsetLister that knows from the configuration which dead-letter topics to expect.
type lister struct {
	metadata
	config *config.Config
}

// CheckVisible implements deadletter.OffsetLister.
func (l lister) CheckVisible(ctx context.Context, selected, listed []string) error {
	sources, err := setup.NewSources(l.config)
	if err != nil {
		return err
	}
	expected := inspect.DeadLetterTopics(l.config, sources, listed)
	wanted := selected
	if len(selected) == 0 {
		selected = slices.Concat(l.config.DeadLetterPatterns(), l.config.DeadLetterTopics())
		// A name that is derived from a source with a dead_letter_topic needs no ACL, so only the expected names count.
		wanted = slices.Compact(slices.Sorted(slices.Values(slices.DeleteFunc(slices.Clone(selected), delay.ValidTopic))))
	}
	unselected := func(topic string) bool {
		return !slices.ContainsFunc(selected, func(pattern string) bool { return delay.MatchGlob(pattern, topic) })
	}
	wanted = slices.Concat(wanted, slices.DeleteFunc(expected, unselected))
	return inspect.RequireVisible(ctx, l.admin, wanted, slices.DeleteFunc(slices.Clone(listed), unselected))
}
