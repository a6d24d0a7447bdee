package group

import (
	"context"
	"sync"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// claimLookups returns the lookups whose results the handler expects in its claims.
func (g *Group) claimLookups() (all []evidence.Lookup) {
	if !g.opts.OmitKeptFor {
		all = append(all, Retention(g.client.handle, g.log))
	}
	if g.opts.FindOtherGroups {
		all = append(all, OtherGroups(g.client.handle, g.opts.ID, g.log))
	}
	return all
}

// addFacts completes the claims of a handler that makes no lookups itself. All partitions wait, so each lookup gets little time.
func (g *Group) addFacts(ctx context.Context, claims []kafkaio.Claim) error {
	if len(g.lookups) == 0 && g.opts.FindCheckpoints == nil {
		return nil
	}
	facts := make([]evidence.Facts, len(claims))
	if g.opts.FindOtherGroups || g.opts.FindCheckpoints != nil {
		for i := range claims {
			claims[i].Traces = &facts[i].Traces
		}
	}
	var searching sync.WaitGroup
	for _, l := range g.lookups {
		searching.Go(func() { g.lookUp(ctx, l, claims, facts) })
	}
	if g.opts.FindCheckpoints != nil {
		g.opts.FindCheckpoints(ctx, claims)
	}
	searching.Wait()
	for i := range claims {
		c := &claims[i]
		c.KeptFor = facts[i].KeptFor
		uncommitted := c.Committed < 0 || c.Metadata == offset.Candidate
		if uncommitted && len(facts[i].Others) > 0 {
			c.OtherGroup = facts[i].Others[0].Group
		}
	}
	return context.Cause(ctx) // A search that a rebalance has cancelled is no evidence.
}

func (g *Group) lookUp(ctx context.Context, l evidence.Lookup, claims []kafkaio.Claim, facts []evidence.Facts) {
	var partitions []evidence.Partition
	var results []*evidence.Facts
	for i := range claims {
		c := &claims[i]
		p := evidence.Partition{Topic: c.Topic, ID: c.Partition, Commit: evidence.Classify(c.TopicID, c.Committed, c.Metadata)}
		if l.Needed(p) {
			partitions = append(partitions, p)
			results = append(results, &facts[i])
		}
	}
	if len(partitions) == 0 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, lookup.TrustedWait)
	defer cancel()
	search := l.Begin(partitions)
	err := lookup.Run(limited, search.Continue, func(error) {})
	if err != nil && ctx.Err() == nil {
		g.log.Warn("assigning the partitions without "+l.Name, zap.Error(err))
	}
	for i, p := range partitions {
		search.AddTo(results[i], p, err)
	}
}
