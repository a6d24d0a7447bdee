package scheduler

import (
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/offset"
)

// start is how reading of a claimed partition begins.
type start struct {
	from int64 // -1: at the log's start
	// copied says that the group's commit was written for another log, so overdue records
	// may have been delivered from there.
	copied bool
}

// startOf decides where a claim starts. A commit that does not describe this log is removed
// from the returned claim.
func startOf(c Claim) (Claim, start) {
	from, copied := offset.Copied(c.Metadata, c.TopicID, c.Committed)
	if !copied && c.Metadata != offset.Candidate {
		return c, start{from: c.Committed}
	}
	c.Committed, c.Metadata, c.Epoch = -1, "", offset.Epoch{}
	return c, start{from: from, copied: copied}
}

// restore loads the completed set from the commit and from this process's uncommitted
// completions. Unreadable metadata means that nothing above the commit is known to be done.
func (p *partition) restore(memory []remembered) {
	set, err := offset.Decode(p.claim.Metadata, p.claim.TopicID, p.claim.Committed)
	if err != nil && p.claim.Committed >= 0 {
		if p.claim.Metadata != "" {
			p.metrics.metadataRefused.Inc()
			p.log.Warn("commit metadata is not used: records sent before may be sent again", zap.Error(err))
		}
		// The offset was set by hand or by another program. Remembered completions would defeat that.
		return
	}
	if faultForget {
		set = nil
	}
	if set != nil {
		p.tracker.SetHold(set.Hold)
		p.retries.countFrom(set.Reached())
		p.reached = offset.Position{Next: set.Reached(), Epoch: p.claim.Epoch}
	}
	var also []*offset.Set
	for _, r := range slices.Backward(memory) {
		// One position is validated, and it vouches only for what was read under the same epoch.
		if !r.set.TopicID.Matches(p.claim.TopicID) || p.reached.Epoch.Known() && r.reached.Epoch != p.reached.Epoch {
			continue
		}
		also = append(also, r.set)
		if r.reached.Next > p.reached.Next {
			p.reached = r.reached
		}
	}
	if set != nil || len(also) > 0 {
		p.tracker.Restore(set, also...)
	}
}

// from is where reading continues; -1 is the log's start.
func (p *partition) from() int64 {
	if p.started {
		return p.tracker.Next()
	}
	return p.start.from
}

// open starts a stream that first checks the log against what was read of it before.
func (p *partition) open(from int64) Stream {
	c := &p.claim
	if log, ok := p.s.parts.Log.(Resumer); ok {
		return log.Resume(c.Topic, c.Partition, c.TopicID, from, p.reached)
	}
	return p.s.parts.Log.Open(c.Topic, c.Partition, from)
}
