package inspect

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/partitioners"
	"delay-scheduler/service/cluster/placement"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// samplePartitioners finds the partitioner that a scheduler would choose for each known target if it started now.
func (g *gatherer) samplePartitioners(ctx context.Context) error {
	known, err := g.knownTargets(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := searchContext(ctx)
	defer cancel()
	auto := setup.DetectsPartitioners(g.config)
	stated := g.config.Forward.Partitioner
	var found []preflight.TargetPartitioner
	var sampled []string
	for _, topic := range known {
		target := topic.Name
		switch {
		case auto && partitioners.KeepsMurmur2(g.sources, target):
			found = append(found, preflight.TargetPartitioner{Target: target, Name: placement.Name(delay.Murmur2), Because: "it is a redelivery topic"})
		case delay.PartitionerNamed(stated) == delay.OriginalPartition:
			found = append(found, preflight.TargetPartitioner{Target: target, Name: stated})
		default:
			sampled = append(sampled, target)
		}
	}
	for targets := range slices.Chunk(sampled, partitioners.Together) {
		results := partitioners.Sample(ctx, g.admin, targets)
		for _, target := range targets {
			t := describeChoice(target, results[target].Choose(delay.Murmur2))
			if !auto {
				t.Name = stated
				t.Because = ""
			}
			found = append(found, t)
		}
	}
	if ctx.Err() != nil {
		return errOutOfTime
	}
	g.facts.Partitioners = found
	return nil
}

func describeChoice(target string, c placement.Choice) preflight.TargetPartitioner {
	t := preflight.TargetPartitioner{
		Target: target, Name: placement.Name(c.Partitioner), Because: c.Because,
		Keys: c.Others.Keys, Unexplained: c.Others.Keys > 0 && !c.Others.Explained,
	}
	if c.Others.Proved {
		t.Proved = placement.Name(c.Others.Partitioner)
	}
	return t
}

// knownTargets returns the visible topics, other than sources, that the configuration names as targets, that are a source's
// business topic, or that an oldest pending record is addressed to.
func (g *gatherer) knownTargets(ctx context.Context) ([]kafkaadmin.TopicInfo, error) {
	names := []string{} // Nil would list all topics.
	for _, t := range g.facts.Targets {
		names = append(names, t.Name)
	}
	for _, s := range g.facts.Sources {
		if business, _ := g.sources.Locate(s.Name); g.sources.Of(s.Name).Rules.Refuses(business) == "" {
			names = append(names, business)
		}
		for _, p := range s.Pending {
			if p.Target != "" {
				names = append(names, p.Target)
			}
		}
	}
	return Topics(ctx, g.admin, slices.DeleteFunc(names, g.sources.IsSource))
}
