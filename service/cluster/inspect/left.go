package inspect

import (
	"context"
	"maps"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/ownership"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
)

// leftSources finds the sources that a scheduler would leave to another group, and drops their starts. It adds other programs' commits
// to the remaining ones. It follows otherGroups.
func (g *gatherer) leftSources(ctx context.Context) {
	var shared []evidence.Partition
	for at, f := range g.starts {
		read := slices.ContainsFunc(g.facts.OtherGroups.Found, func(o preflight.OtherGroup) bool { return slices.Contains(o.Reading, at.Topic) })
		mayHaveReader := f.Commit().Missing() && ownership.IsNamedRetry(g.config, at.Topic)
		if read || mayHaveReader {
			shared = append(shared, evidence.Partition{Topic: at.Topic, ID: at.Partition, Commit: f.Commit()})
		}
	}
	for p, found := range g.findLeft(ctx, ownership.Sources(g.config, g.admin, nil, zap.NewNop()), shared) {
		at := progress.Source{Topic: p.Topic, Partition: p.ID}
		g.starts[at].Reader = found.Reader
		if found.Left.Group != "" {
			delete(g.starts, at)
		}
	}
}

// leftSchedules finds the schedule topics that a scheduler would leave to another group. It follows otherGroups.
func (g *gatherer) leftSchedules(ctx context.Context) {
	if g.facts.Schedules == nil {
		return
	}
	var partitions []evidence.Partition
	for _, t := range g.facts.Schedules.Topics {
		partitions = append(partitions, evidence.Partition{Topic: t.Name})
	}
	g.findLeft(ctx, ownership.Schedules(g.config, g.admin, nil), partitions)
}

func (g *gatherer) findLeft(ctx context.Context, lookup evidence.Lookup, partitions []evidence.Partition) map[evidence.Partition]evidence.Facts {
	ctx, cancel := searchContext(ctx)
	defer cancel()
	search := g.facts.OtherGroups
	found, err := ownership.Find(ctx, lookup, partitions)
	if search.Err == "" {
		search.Err = ErrText(err)
	}
	left := map[string]evidence.Left{}
	for p, facts := range found {
		if facts.Left.Group != "" {
			left[p.Topic] = facts.Left
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(left)) {
		search.Left = append(search.Left, preflight.LeftTopic{Name: topic, Why: left[topic].Why(), Do: left[topic].Advice(topic)})
	}
	return found
}
