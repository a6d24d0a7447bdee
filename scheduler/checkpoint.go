package scheduler

import (
	"time"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset/evidence"
)

// Checkpoints summarises the last accepted commit of each assigned partition that has one, sorted by topic and partition. The
// caller stores them, and gives them back in Claim.Traces or through Options.Lookups when a commit is missing or was set by hand.
func (s *Scheduler) Checkpoints() (all []evidence.Checkpoint) {
	for _, p := range s.all() {
		stored := p.committer.stored.Load()
		if stored == nil {
			continue
		}
		if c, ok := stored.checkpoint(p.claim); ok {
			all = append(all, c)
		}
	}
	return all
}

func (c *sentCommit) checkpoint(of kafkaio.Claim) (evidence.Checkpoint, bool) {
	checkpoint, ok := evidence.CheckpointOf(of.Topic, of.Partition, of.TopicID, c.offset, c.metadata)
	checkpoint.Epoch = c.epoch
	checkpoint.Drained = c.drained
	return checkpoint, ok
}

// noteCleanStop marks the partition's checkpoint at the end of a stop, if the last commit has everything that was sent.
func (p *partition) noteCleanStop(boot time.Duration) {
	c := p.committer
	owner := !c.fenced() && c.lease.holds(boot)
	saved := c.settledInSession() && p.port.InFlight() == p.port.Held()
	if owner && saved {
		last := c.accepted
		last.drained = true
		c.stored.Store(&last)
	}
}
