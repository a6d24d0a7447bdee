package inspect

import (
	"context"
	"maps"
	"slices"

	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/redelivery"
)

// stages groups the topics that earlier steps have found by business topic, and reads the size limit of each business topic.
func (g *gatherer) stages(ctx context.Context) error {
	of := map[string][]string{}
	for _, s := range g.facts.Sources {
		business, _ := g.sources.Locate(s.Name)
		of[business] = append(of[business], s.Name, s.DeadLetter)
	}
	if g.facts.Schedules != nil {
		for _, t := range g.facts.Schedules.Topics {
			business, _ := g.sources.Locate(t.Source)
			of[business] = append(of[business], t.Name)
		}
	}
	if len(g.facts.RedeliveryTopics) > 0 {
		all, err := g.admin.Topics(ctx)
		if err != nil {
			return err
		}
		names := TopicNames(all)
		for _, t := range g.facts.RedeliveryTopics {
			if business := redelivery.Owner(t.Name, names); of[business] != nil {
				of[business] = append(of[business], t.Name)
			}
		}
	}
	businesses := slices.DeleteFunc(slices.Sorted(maps.Keys(of)), g.sources.IsSource) // Such a source has no business topic.
	settings, _ := TopicConfigs(ctx, g.admin, businesses)                             // A business topic need not exist.
	for _, business := range businesses {
		topics := slices.Compact(slices.Sorted(slices.Values(of[business])))
		g.facts.Stages = append(g.facts.Stages, preflight.Stages{Business: business, Limit: preflight.SizeLimit(settings[business]), Topics: topics})
	}
	return nil
}
