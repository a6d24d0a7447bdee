// Package ownership finds the topics that a group leaves alone, because another running group schedules them. A second deployment
// with a wide pattern would otherwise send the first one's records again. A topic is left alone if:
//
//   - only a pattern matches it,
//   - it was in each of this member's listings of the topics,
//   - our group has no real commit or checkpoint for any of its partitions, and
//   - another scheduler group has a real commit for one, and is seen to have a member that subscribes to the topic.
//
// The rule covers whole topics, so that all members come to the same result. Each lookup remembers the topics that it has left alone.
package ownership

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/progress"
)

type cluster interface {
	DescribeTopics(ctx context.Context, names ...string) (map[string]kafkaadmin.TopicState, error)
	DescribeGroup(ctx context.Context, group string) (kafkaadmin.GroupState, error)
	LastCommitted(ctx context.Context, group string, topics ...string) (map[string]map[int32]connection.Committed, error)
}

// finder applies the rule for one consumer group.
type finder struct {
	cluster           cluster
	group             string
	named             func(topic string) bool
	listings          *Listings // nil outside a member
	searchOthers      func([]evidence.Partition) evidence.Search
	searchCheckpoints func([]evidence.Partition) evidence.Search // nil if the group writes none
	left              leftTopics
}

// Sources returns the search for other scheduler groups on the source topics. It also sets Facts.LeftTo. listings may be nil.
func Sources(c *config.Config, admin *kafkaadmin.Admin, listings *Listings, log *zap.Logger) evidence.Lookup {
	lookup := admin.OtherGroupsLookup(c.Group.ID, log)
	f := &finder{
		cluster: admin, group: c.Group.ID, named: c.Names, listings: listings,
		searchOthers: lookup.Begin, searchCheckpoints: progress.CheckpointLookup(c, admin).Begin,
	}
	lookup.Begin = f.begin
	return lookup
}

// Schedules returns the lookup that sets Facts.LeftTo for schedule topics. listings may be nil.
func Schedules(c *config.Config, admin *kafkaadmin.Admin, listings *Listings) evidence.Lookup {
	f := &finder{
		cluster: admin, group: c.ScheduleGroup(), listings: listings,
		named:        func(topic string) bool { return slices.Contains(c.Schedules.Topics, topic) },
		searchOthers: admin.CommitsLookup(c.ScheduleGroup(), spec.ProgressPrefix).Begin,
	}
	return evidence.Lookup{Name: "the search for another group that runs these schedules", Needed: f.mayLeave, Begin: f.begin}
}

func (f *finder) mayLeave(p evidence.Partition) bool {
	ours := f.named(p.Topic) || f.listings.appeared(p.Topic)
	return p.Commit.Missing() && !ours
}

// Find makes one attempt with a lookup of this package. For each topic that is left alone, it returns the other group. With an error
// the result is partial.
func Find(ctx context.Context, lookup evidence.Lookup, topics []string) (map[string]string, error) {
	var partitions []evidence.Partition
	for _, topic := range topics {
		if p := (evidence.Partition{Topic: topic}); lookup.Needed(p) {
			partitions = append(partitions, p)
		}
	}
	s := lookup.Begin(partitions)
	err := s.Continue(ctx)
	groups := map[string]string{}
	for _, p := range partitions {
		var facts evidence.Facts
		s.AddTo(&facts, p, err)
		if facts.LeftTo != "" {
			groups[p.Topic] = facts.LeftTo
		}
	}
	return groups, err
}
