package scheduler

import (
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/offset"
)

type start struct {
	from int64 // the offset at which reading starts; -1: the log's start
	// copied says that the group's commit was written for another topic id, as after mirroring. Overdue records may then
	// have been delivered from that other topic.
	copied bool
	// strict is true under exactly-once delivery. unreadable is true if strict is, and the commit's metadata cannot be used.
	// Overdue records may then have been delivered already, so they wait for an operator's decision.
	strict, unreadable bool
}

// startOf decides where reading of a newly assigned partition starts. It removes the commit from the returned claim in two cases:
// the commit is for another topic id, or it is only the marker for a topic that is not scheduled yet (offset.Candidate).
func startOf(c Claim) (Claim, start) {
	from, copied := offset.Copied(c.Metadata, c.TopicID, c.Committed)
	if !copied && c.Metadata != offset.Candidate {
		return c, start{from: c.Committed}
	}
	c.Committed, c.Metadata, c.Epoch = -1, "", offset.Epoch{}
	return c, start{from: from, copied: copied}
}

// restore loads the completed set from the commit and from this process's uncommitted completions,
// and then starts reading.
func (p *partition) restore(memory []remembered) {
	set, usable := p.intake.decode()
	// If the commit's metadata is unusable, assume that the offset was set by hand or by another program. Start at that offset, and
	// forget which records this process had completed but not committed.
	if !usable {
		memory = nil
	}
	offsets := p.store.Offsets()
	p.progress.restore(set, offsets, func(set *offset.Set) {
		if p.intake.restore(offsets, set, memory); !p.stopping {
			p.reader.open(p.intake.start.from)
		}
		p.log.Info("partition claimed", zap.Int64("committed", p.claim.Committed), zap.Bool("completed_set", offsets.Restoring()))
	})
}

// decode returns the completed set in the group's commit, or nil. If the metadata is unusable, no record above the
// committed offset is known to be done.
func (in *intake) decode() (_ *offset.Set, usable bool) {
	set, err := offset.Decode(in.claim.Metadata, in.claim.TopicID, in.claim.Committed)
	if err != nil && in.claim.Committed >= 0 {
		if in.claim.Metadata != "" {
			in.metrics.metadataRefused.Inc()
			in.start.unreadable = in.start.strict
			in.log.Warn("commit metadata is not used: it is unknown which records above the committed offset were sent", zap.Error(err))
		}
		return nil, false
	}
	if faultForget {
		return nil, true
	}
	return set, true
}

func (in *intake) restore(offsets *offset.Tracker, set *offset.Set, memory []remembered) {
	var reached offset.Position
	if set != nil {
		if !in.claim.Epoch.Known() {
			set = set.Unverified()
		}
		offsets.SetHold(set.Hold)
		in.retries.countFrom(set.Reached())
		reached = offset.Position{Next: set.Reached(), Epoch: in.claim.Epoch}
	}
	var also []*offset.Set
	for _, r := range slices.Backward(memory) {
		// r lists records that this process completed but did not commit. Ignore r if its topic id or leader epoch differs from the
		// commit's. The log may have been truncated since, and the reader can check only one leader epoch for truncation.
		if !r.set.TopicID.Matches(in.claim.TopicID) || reached.Epoch.Known() && r.reached.Epoch != reached.Epoch {
			continue
		}
		also = append(also, r.set)
		if r.reached.Next > reached.Next {
			reached = r.reached
		}
	}
	in.reader.setReached(reached)
	if set != nil || len(also) > 0 {
		offsets.Restore(set, also...)
	}
	in.canceller.collisions.from = offsets.Readings().PinnedEnd()
	in.useReadings(offsets, -1)
}
