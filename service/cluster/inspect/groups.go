package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/ownership"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// Group describes a consumer group.
func Group(ctx context.Context, admin *kafkaadmin.Admin, id string) preflight.Group {
	return groupOf(admin.DescribeGroup(ctx, id))
}

// ownGroup describes the scheduler's group. If that seems not to exist, its id may belong to a share group or a streams group.
func (g *gatherer) ownGroup(ctx context.Context) preflight.Group {
	id := g.config.Group.ID
	group := Group(ctx, g.admin, id)
	dead := group.State == "" || group.State == "Dead"
	if dead && group.Err == "" {
		group.Type, _ = g.admin.GroupType(ctx, id) // After a failure, the answer of DescribeGroup stands.
	}
	return group
}

func groupOf(state kafkaadmin.GroupState, err error) preflight.Group {
	group := preflight.Group{Err: ErrText(err), State: state.State, Type: state.Type, Protocol: state.Protocol, Next: state.Next}
	group.Forbidden = errors.Is(err, connection.ErrForbidden)
	group.Rights = rights(state.Operations, err)
	for _, m := range state.Members {
		member := preflight.Member{ID: m.ID, ClientID: m.ClientID, InstanceID: m.InstanceID, Host: m.Host}
		if s := m.Subscription; s != nil {
			member.Subscription = &preflight.Subscription{
				Topics: s.Topics, Rules: setup.AnnouncedRules(s.Announced), Upgraded: setup.Upgraded(s.Announced), Progress: setup.UsesProgress(s.Announced),
				Assigned: map[string]int{}, Seen: s.Partitions, Standby: setup.CanStandBy(s.Announced), Release: setup.AnnouncedRelease(s.Announced),
			}
			member.Subscription.Limited, member.Subscription.LimitedKnown = setup.AnnouncedLimits(s.Announced)
			for topic, partitions := range s.Assigned {
				member.Subscription.Assigned[topic] = len(partitions)
				member.Subscription.Partitions += len(partitions)
			}
		}
		group.Members = append(group.Members, member)
	}
	return group
}

// SearchGroups looks for other scheduler groups that have committed offsets for the given partitions.
func SearchGroups(ctx context.Context, admin *kafkaadmin.Admin, own string, partitions map[string][]int32) *preflight.GroupSearch {
	search, _ := searchGroups(ctx, admin, own, partitions)
	return search
}

func searchGroups(ctx context.Context, admin *kafkaadmin.Admin, own string, partitions map[string][]int32) (*preflight.GroupSearch, *group.SchedulerSearch) {
	found, err := admin.SearchSchedulers(ctx, own, partitions)
	search := &preflight.GroupSearch{Searched: found.Searched, Err: ErrText(err), Forbidden: errors.Is(err, connection.ErrForbidden)}
	for _, g := range found.Groups {
		state, err := admin.DescribeGroup(ctx, g.ID)
		other := preflight.OtherGroup{ID: g.ID, Err: ErrText(err)}
		for _, topic := range slices.Sorted(maps.Keys(g.Topics)) {
			if ownership.MayRead(state, topic) {
				other.Reading = append(other.Reading, topic)
				other.MayGiveWay = other.MayGiveWay || ownership.MayGiveWay(state, topic)
			}
			other.Topics = append(other.Topics, topic)
		}
		search.Found = append(search.Found, other)
	}
	return search, found
}

func (g *gatherer) otherGroups(ctx context.Context) (found *group.SchedulerSearch) {
	partitions := map[string][]int32{}
	for _, s := range g.facts.Sources {
		for _, p := range s.Partitions {
			partitions[s.Name] = append(partitions[s.Name], p.ID)
		}
	}
	ctx, cancel := searchContext(ctx)
	defer cancel()
	g.facts.OtherGroups, found = searchGroups(ctx, g.admin, g.config.Group.ID, partitions)
	return found
}
