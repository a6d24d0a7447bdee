package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
)

// A broker leaves a topic out of a listing unless the caller may describe it. Only a request by name tells a hidden topic from a
// missing one. The broker refuses that request whether or not the topic exists.

// Hidden returns the sorted topics among names that the caller may not describe. It skips patterns, and sends no request if all
// are among the visible ones.
func Hidden(ctx context.Context, admin *kafkaadmin.Admin, names, visible []string) ([]string, error) {
	seen := make(map[string]bool, len(visible))
	for _, name := range visible {
		seen[name] = true
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	names = slices.DeleteFunc(names, func(name string) bool { return seen[name] || !delay.ValidTopic(name) })
	states, err := admin.DescribeTopics(ctx, names...)
	return slices.DeleteFunc(names, func(name string) bool { return !errors.Is(states[name].Err, connection.ErrForbidden) }), err
}

// example turns a pattern into the name of a topic that it would match.
var example = strings.NewReplacer("*", "acl-probe", "?", "x")

// RequireVisible returns an error with the missing ACL if a reader of the wanted names and patterns cannot trust what a listing
// found: a named topic is hidden, or nothing was found and the ACLs would hide a pattern's topics.
func RequireVisible(ctx context.Context, admin *kafkaadmin.Admin, wanted, found []string) error {
	hidden, err := Hidden(ctx, admin, wanted, found)
	switch {
	case err != nil:
		return err
	case len(hidden) > 0 && len(found) > 0:
		return acl.PartialError{Err: acl.Missing(acl.Read, acl.Topic, hidden...)}
	case len(hidden) > 0:
		return acl.Missing(acl.Read, acl.Topic, hidden...)
	case len(found) > 0:
		return nil
	}
	patterns := slices.DeleteFunc(slices.Clone(wanted), delay.ValidTopic)
	var examples []string
	for _, pattern := range patterns {
		examples = append(examples, example.Replace(pattern))
	}
	if hidden, err = Hidden(ctx, admin, examples, nil); err != nil || len(hidden) == 0 {
		return err
	}
	return fmt.Errorf("no visible topic matches %s, and this principal is %w to see all topics: grant Read on those that match, if any exist",
		strings.Join(patterns, ", "), acl.ErrDenied)
}

// RequireSources is RequireVisible for the sources that match one of the selected names or patterns, or for all if none is selected.
func RequireSources(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, selected []string, found []kafkaadmin.TopicInfo) error {
	wanted := slices.DeleteFunc(slices.Concat(setup.SourceTopics(c), selected), func(name string) bool {
		if !delay.ValidTopic(name) {
			return false
		}
		_, isSource := c.SourceFor(name)
		isSelected := len(selected) == 0 || slices.ContainsFunc(selected, func(glob string) bool { return delay.MatchGlob(glob, name) })
		return !isSource || !isSelected
	})
	if err := RequireVisible(ctx, admin, wanted, TopicNames(found)); err != nil {
		return fmt.Errorf("cannot look at the source topics: %w", err)
	}
	return nil
}

// AllSourceTopics is like SourceTopics, but fails if the ACLs hide sources. It is for answers that would otherwise look complete.
func AllSourceTopics(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, named []string) ([]kafkaadmin.TopicInfo, error) {
	found, err := SourceTopics(ctx, admin, c, named)
	if err != nil {
		return nil, err
	}
	return found, RequireSources(ctx, admin, c, named, found)
}

// SubscribedSources returns the sources that the group's members read. That reveals the hidden topics of a pattern.
func SubscribedSources(c *config.Config, group kafkaadmin.GroupState) (topics []string) {
	for _, m := range group.Members {
		if m.Subscription != nil {
			topics = append(topics, m.Subscription.Topics...)
		}
	}
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(name string) bool {
		_, isSource := c.SourceFor(name)
		return !isSource
	})
}

// DeadLetterTopics returns the sorted topics that the DLQ service should read, whether or not they exist: those among the visible
// topics, those that the configuration names, and those of the visible and the named sources.
func DeadLetterTopics(c *config.Config, sources *setup.Sources, visible []string) (topics []string) {
	for _, name := range slices.Concat(visible, setup.SourceTopics(c), c.DeadLetters.Topics, c.DeadLetterTopics()) {
		if !delay.ValidTopic(name) {
			continue
		}
		if sources.IsSource(name) {
			name = sources.Of(name).Rules.DeadLetter(name)
		}
		if c.IsDeadLetter(name) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
