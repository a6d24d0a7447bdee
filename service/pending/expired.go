package pending

import (
	"context"
	"errors"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// restoreExpired gives the partitions whose commits have expired those of their checkpoints, as a scheduler would.
func (l Loader) restoreExpired(ctx context.Context, partitions []*Partition) {
	var missing, restored []*Partition
	for _, p := range partitions {
		if r := p.withCheckpoint(ctx); r != nil {
			missing = append(missing, p)
			restored = append(restored, r)
		}
	}
	l.loadProgress(ctx, restored)
	for i, r := range restored {
		if !errors.Is(r.unreadable, offset.ErrProgressGone) {
			*missing[i] = *r
		}
	}
}

// withCheckpoint returns the partition with its checkpoint's commit, or nil if a scheduler would not use that.
func (p *Partition) withCheckpoint(ctx context.Context) *Partition {
	if p.kind != evidence.NoCommit || p.from >= p.end {
		return nil
	}
	facts := p.facts()
	if err := p.traces.addTo(ctx, &facts, p); err != nil { // The partition's start reports it.
		return nil
	}
	set := facts.ExpiredCommit()
	if set == nil {
		return nil
	}
	facts.RestoreCommit()
	commit := connection.Committed{Offset: facts.Committed, Metadata: facts.Metadata, Epoch: facts.Checkpoint.Epoch}
	r := NewPartition(p.source, kafkaadmin.TopicInfo{Name: p.topic, ID: p.id}, p.number, p.bounds, commit, p.now)
	r.kind = facts.Commit()
	r.restored = &facts
	r.use(set)
	return r
}

// facts returns what is known of the partition's start before its log is read.
func (p *Partition) facts() evidence.Facts {
	if p.restored != nil {
		return *p.restored
	}
	return evidence.Facts{
		TopicID: p.id, Committed: p.commit.Offset, Metadata: p.commit.Metadata, Epoch: p.commit.Epoch,
		LogStart: p.bounds.Start, LogEnd: p.bounds.Stable, Now: p.now,
	}
}
