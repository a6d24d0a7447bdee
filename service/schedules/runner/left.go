package runner

import (
	"context"
	"math"
	"time"

	"delay-scheduler/internal/base/lookup"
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
		limit := time.Duration(math.MaxInt64)
		if !at.Commit.Missing() {
			limit = lookup.TrustedWait
		}
		limited, stop := context.WithTimeout(ctx, limit)
		p.lookUp(limited, p.ownership.Name, search.Continue)
		stop()
		var facts starts.Facts
		search.AddTo(&facts, at, nil)
		p.status.update(func(s *state) {
			s.left = facts.Left
			if s.left.Group != "" {
				s.busySince = time.Time{}
			}
		})
		if facts.Left.Group == "" || !wait.Sleep(ctx, starts.LeftInterval) {
			return context.Cause(ctx)
		}
	}
}
