package runner

import (
	"context"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	starts "delay-scheduler/internal/offset/evidence"
)

// awaitOwnership waits while the topic is left to another group. Runs of ours would go to that group's source, and be sent twice.
func (p *partition) awaitOwnership(ctx context.Context, c kafkaio.Claim) error {
	at := starts.Partition{Topic: p.topic, ID: p.id, Commit: starts.Classify(c.TopicID, c.Committed, c.Metadata)}
	if !p.ownership.Needed(at) {
		return nil
	}
	ctx, cancel := p.untilStop(ctx)
	defer cancel()
	for {
		search := p.ownership.Begin([]starts.Partition{at})
		p.lookUp(ctx, p.ownership.Name, search.Continue)
		var facts starts.Facts
		search.AddTo(&facts, at, nil)
		p.status.update(func(s *state) {
			s.leftTo = facts.LeftTo
			if s.leftTo != "" {
				s.busySince = time.Time{}
			}
		})
		if facts.LeftTo == "" || !wait.Sleep(ctx, starts.LeftToInterval) {
			return context.Cause(ctx)
		}
	}
}
