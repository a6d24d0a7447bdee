package app

import (
	"context"
	"errors"
	"maps"
	"slices"

	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
)

// groupFacts describes a consumer group.
func groupFacts(ctx context.Context, admin *kafka.Admin, id string) preflight.Group {
	state, err := admin.DescribeGroup(ctx, id)
	group := preflight.Group{Err: reason(err), State: state.State, Type: state.Type, Protocol: state.Protocol, Next: state.Next}
	group.Forbidden = errors.Is(err, kafka.ErrForbidden)
	group.Rights = rights(state.Operations, err)
	for _, m := range state.Members {
		member := preflight.Member{ID: m.ID, ClientID: m.ClientID, InstanceID: m.InstanceID, Host: m.Host}
		if s := m.Subscription; s != nil {
			member.Subscription = &preflight.Subscription{Topics: s.Topics, Rules: announcedRules(s.Announced)}
		}
		group.Members = append(group.Members, member)
	}
	return group
}

// searchGroups looks for other scheduler groups on some partitions.
func searchGroups(ctx context.Context, admin *kafka.Admin, own string, partitions map[string][]int32) *preflight.GroupSearch {
	found, searched, err := admin.SchedulerGroups(ctx, own, partitions)
	search := &preflight.GroupSearch{Searched: searched, Err: reason(err), Forbidden: errors.Is(err, kafka.ErrForbidden)}
	for _, g := range found {
		state := groupFacts(ctx, admin, g.ID)
		other := preflight.OtherGroup{ID: g.ID, Err: state.Err}
		for _, topic := range slices.Sorted(maps.Keys(g.Topics)) {
			// During a rebalance a member's topics are unknown.
			reading := slices.ContainsFunc(state.Members, func(m preflight.Member) bool {
				return m.Subscription == nil || slices.Contains(m.Subscription.Topics, topic)
			})
			if reading {
				other.Reading = append(other.Reading, topic)
			}
			other.Topics = append(other.Topics, topic)
		}
		search.Found = append(search.Found, other)
	}
	return search
}

// otherGroups searches all partitions of all sources.
func (g *gatherer) otherGroups(ctx context.Context) {
	partitions := map[string][]int32{}
	for _, s := range g.facts.Sources {
		for _, p := range s.Partitions {
			partitions[s.Name] = append(partitions[s.Name], p.ID)
		}
	}
	ctx, cancel := searchContext(ctx)
	defer cancel()
	g.facts.OtherGroups = searchGroups(ctx, g.admin, g.config.Group.ID, partitions)
}
