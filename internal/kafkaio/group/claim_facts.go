package group

import (
	"context"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset/evidence"
)

// addKeptFor sets KeptFor in the claims without a commit. All partitions wait, so the lookup gets little time.
func (g *Group) addKeptFor(ctx context.Context, claims []kafkaio.Claim) error {
	if g.opts.OmitKeptFor {
		return nil
	}
	var uncommitted []*kafkaio.Claim
	for i, c := range claims {
		if evidence.Classify(c.TopicID, c.Committed, c.Metadata) == evidence.NoCommit {
			uncommitted = append(uncommitted, &claims[i])
		}
	}
	if len(uncommitted) > 0 {
		limited, cancel := context.WithTimeout(ctx, lookup.TrustedWait)
		defer cancel()
		search := retentionSearch{handle: g.client.handle, log: g.log}
		if err := lookup.Run(limited, search.Continue, func(error) {}); err != nil && ctx.Err() == nil {
			g.log.Warn("assigning the partitions without the brokers' offsets.retention.minutes", zap.Error(err))
		}
		for _, c := range uncommitted {
			c.KeptFor = search.kept
		}
	}
	return context.Cause(ctx) // A search that a rebalance has cancelled is no evidence.
}
