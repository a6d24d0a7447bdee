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

// leftSources finds the sources that a scheduler would leave to another group, and drops their starts. It follows otherGroups.
func (g *gatherer) leftSources(ctx context.Context) {
	var shared []string
	for _, other := range g.facts.OtherGroups.Found {
		shared = append(shared, other.Reading...)
	}
	shared = slices.DeleteFunc(shared, g.config.Names)
	left := g.findLeft(ctx, ownership.Sources(g.config, g.admin, nil, zap.NewNop()), shared)
	maps.DeleteFunc(g.starts, func(at progress.Source, _ *evidence.Facts) bool { return left[at.Topic] != "" })
}

// leftSchedules finds the schedule topics that a scheduler would leave to another group. It follows otherGroups.
func (g *gatherer) leftSchedules(ctx context.Context) {
	if g.facts.Schedules == nil {
		return
	}
	var names []string
	for _, t := range g.facts.Schedules.Topics {
		names = append(names, t.Name)
	}
	g.findLeft(ctx, ownership.Schedules(g.config, g.admin, nil), names)
}

func (g *gatherer) findLeft(ctx context.Context, lookup evidence.Lookup, topics []string) map[string]string {
	ctx, cancel := searchContext(ctx)
	defer cancel()
	search := g.facts.OtherGroups
	left, err := ownership.Find(ctx, lookup, topics)
	if search.Err == "" {
		search.Err = ErrText(err)
	}
	for _, topic := range slices.Sorted(maps.Keys(left)) {
		search.Left = append(search.Left, preflight.LeftTopic{Name: topic, Why: evidence.WhyLeft(left[topic]), Do: evidence.LeftAdvice})
	}
	return left
}
