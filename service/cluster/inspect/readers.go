package inspect

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// groupLookups is how many groups are examined at one time.
const groupLookups = 8

// sourceReaders searches for consumer groups, other than schedulers, that read the sources.
func (g *gatherer) sourceReaders(ctx context.Context) error {
	retries, delays := g.sourcesByKind()
	if len(retries)+len(delays) == 0 {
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
				found[i], errs[i] = readBy(ctx, g.admin, groups[i], retries, delays)
			}
		})
	}
	wg.Wait()
	search := &preflight.ReaderSearch{Err: ErrText(cmp.Or(err, cmp.Or(errs...)))}
	for _, r := range slices.Concat(found...) {
		if slices.Contains(delays, r.Topic) {
			g.delayReaders = append(g.delayReaders, r)
		} else {
			search.Found = append(search.Found, r)
		}
	}
	if len(retries) > 0 {
		g.facts.RetryReaders = search
	}
	return nil
}

// sourcesByKind returns the names of the sources that exist.
func (g *gatherer) sourcesByKind() (retries, delays []string) {
	for _, s := range g.facts.Sources {
		source, ok := g.config.SourceFor(s.Name)
		switch {
		case !ok || len(s.Partitions) == 0:
		case source.Retry != nil:
			retries = append(retries, s.Name)
		default:
			delays = append(delays, s.Name)
		}
	}
	return retries, delays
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
// a group has no commit before the first retry, and keeps its commits after it has left a topic. For delay topics, commits
// never count.
func readBy(ctx context.Context, admin *kafkaadmin.Admin, group string, retries, delays []string) ([]preflight.Reader, error) {
	state, err := admin.DescribeGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	if state.Type != "" && state.Type != "consumer" {
		return nil, nil
	}
	known := len(state.Members) > 0
	subscribed := map[string]bool{}
	for _, topic := range state.NextTopics {
		subscribed[topic] = true
	}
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
	var commits map[string]map[int32]connection.Committed
	if !known && len(retries) > 0 {
		commits, err = admin.LastCommitted(ctx, group, retries...)
	}
	var readers []preflight.Reader
	for _, topic := range slices.Concat(retries, delays) {
		if subscribed[topic] || hasCommit(commits[topic]) {
			readers = append(readers, preflight.Reader{Topic: topic, Group: group, Subscribed: subscribed[topic]})
		}
	}
	return readers, err
}

func hasCommit(partitions map[int32]connection.Committed) bool {
	for _, c := range partitions {
		if c.Offset >= 0 {
			return true
		}
	}
	return false
}
