package inspect

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
)

// groupLookups is how many groups are examined at one time.
const groupLookups = 8

// retryReaders searches for consumer groups, other than schedulers, that read the retry topics.
func (g *gatherer) retryReaders(ctx context.Context) error {
	topics := g.retryTopics()
	if len(topics) == 0 {
		return nil
	}
	ctx, cancel := searchContext(ctx)
	defer cancel()
	groups, err := g.admin.Groups(ctx)
	groups = slices.DeleteFunc(groups, g.isSchedulerGroup)

	found := make([][]preflight.Reader, len(groups))
	errs := make([]error, len(groups))
	var wg sync.WaitGroup
	for first := range groupLookups {
		wg.Go(func() {
			for i := first; i < len(groups); i += groupLookups {
				found[i], errs[i] = readBy(ctx, g.admin, groups[i], topics)
			}
		})
	}
	wg.Wait()
	g.facts.RetryReaders = &preflight.ReaderSearch{Found: slices.Concat(found...), Err: ErrText(cmp.Or(err, cmp.Or(errs...)))}
	return nil
}

func (g *gatherer) retryTopics() (topics []string) {
	for _, s := range g.facts.Sources {
		if source, ok := g.config.SourceFor(s.Name); ok && source.Retry != nil && len(s.Partitions) > 0 {
			topics = append(topics, s.Name)
		}
	}
	return topics
}

// isSchedulerGroup reports whether a group is ours, or another scheduler's, which has a finding of its own.
func (g *gatherer) isSchedulerGroup(id string) bool {
	switch id {
	case g.config.Group.ID, setup.DecisionGroup(g.config), setup.DecisionAuthorGroup(g.config):
		return true
	}
	others := g.facts.OtherGroups
	return others != nil && slices.ContainsFunc(others.Found, func(o preflight.OtherGroup) bool { return o.ID == id })
}

// readBy returns an entry for each of the topics that a group reads. Subscriptions decide if they are known, because
// a group has no commit before the first retry, and keeps its commits after it has left a topic.
func readBy(ctx context.Context, admin *kafka.Admin, group string, topics []string) ([]preflight.Reader, error) {
	state, err := admin.DescribeGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	if state.Type != "" && state.Type != "consumer" {
		return nil, nil
	}
	known := len(state.Members) > 0
	subscribed := map[string]bool{}
	for _, m := range state.Members {
		if m.Subscription == nil {
			known = false
			continue
		}
		if m.Subscription.Announced != nil { // a scheduler that has not committed yet
			return nil, nil
		}
		for _, topic := range m.Subscription.Topics {
			subscribed[topic] = true
		}
	}
	var commits map[string]map[int32]kafka.Committed
	if !known {
		commits, err = admin.LastCommitted(ctx, group, topics...)
	}
	var readers []preflight.Reader
	for _, topic := range topics {
		if subscribed[topic] || hasCommit(commits[topic]) {
			readers = append(readers, preflight.Reader{Topic: topic, Group: group, Subscribed: subscribed[topic]})
		}
	}
	return readers, err
}

func hasCommit(partitions map[int32]kafka.Committed) bool {
	for _, c := range partitions {
		if c.Offset >= 0 {
			return true
		}
	}
	return false
}
