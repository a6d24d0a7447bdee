package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// restoreExpired starts the partition from set: the checkpoint's copy of an expired commit, or a commit that was handed over. If its
// progress records are gone, the partition starts without it.
func (p *partition) restoreExpired(set *offset.Set, memory []remembered) {
	p.progress.load(set, func(loaded *offset.Set, gone error) {
		if gone != nil {
			p.log.Warn("the progress records of a checkpoint are gone, so it cannot replace the commit", zap.Error(gone))
			p.restoreCommit(memory)
			return
		}
		p.intake.useCheckpoint(loaded)
		p.committer.expired = p.intake.start.facts.Checkpoint
		p.store = p.store.Reset(p.newTracker(loaded.Offset))
		p.startFrom(loaded, memory)
	})
}

func (in *intake) useCheckpoint(set *offset.Set) {
	facts := &in.start.facts
	facts.RestoreCommit()
	in.start.commit = facts.Commit()
	in.start.from = facts.Committed
	in.start.epoch = facts.Checkpoint.Epoch
	in.candidate.undecided = false
	in.canceller.repeating = true
	in.canceller.copies.Earlier = set // A reset forgets all verdicts while some are in doubt.
	if facts.Checkpoint == facts.Handover {
		in.log.Info("another scheduler group has stopped cleanly: continuing from its commit", zap.Int64("offset", facts.Committed))
		return
	}
	in.log.Info(evidence.Continues, zap.Int64("offset", facts.Committed), zap.Duration("age", facts.CheckpointAge),
		zap.Bool("clean_stop", facts.Checkpoint.Drained))
}
