package scheduler

import (
	"time"

	"delay-scheduler/internal/offset"
)

// sendCommit commits the partition's progress. Under exactly-once, the records waiting to be sent go in the same transaction. If
// the required progress does not fit in the commit metadata, it repeats the previous commit, which renews the lease.
func (p *partition) sendCommit(boot time.Duration) {
	d := p.draftCommit(boot)
	switch d.state {
	case draftReady:
		p.committer.commit(d.Encoded, p.reader.reached.Epoch, d.records, boot)
	case draftOutdated:
		p.committer.commit(d.Encoded, p.reader.reached.Epoch, d.records, boot)
		p.committer.markDirty()
	case draftWaits:
		p.committer.postpone(boot)
	case noDraft:
		p.committer.repeat(boot)
	}
}

func (p *partition) draftCommit(boot time.Duration) draft {
	offsets := p.store.Offsets()
	p.canceller.expireReceipts(offsets, boot)
	p.sentFormat = p.format()
	offsets.SetFormat(p.sentFormat)
	if candidate := &p.intake.candidate; candidate.undecided {
		return draft{state: draftReady, Encoded: offset.Encoded{Offset: candidate.from, Metadata: offset.Candidate}}
	}
	if p.committer.lacksTransactor() {
		p.transactions.discard()
		return draft{}
	}
	return p.progress.encode(p.store, p.drains.awaitsCommit(), boot)
}

func (p *partition) commitAnswered(r commitResult) {
	p.transactions.resize(r, p.clock.Boot())
	if r.err == nil {
		p.s.lease.renew(r.commit)
	} else if r.commit.records > 0 {
		p.transactions.discard()
	}
	if err := p.committer.finish(r); err != nil {
		p.commitsEnded(err)
	}
}

// format returns the newest metadata format that the next commit may use. Under exactly-once, or once a target was paused or
// rate-limited, that has separate progress for each lagging target, so that a crash does not repeat records already sent.
func (p *partition) format() offset.Format {
	if p.sender.limits.used() || p.transactions != nil {
		return offset.DS2AllLanes
	}
	return offset.DS2
}

func (p *partition) mayCommit() bool { return p.commitMode() != commitNever && !p.committer.fenced() }

func (p *partition) commitMode() commitMode {
	switch {
	case !p.phase.commits(), !p.intake.hasProgress():
		return commitNever
	case p.drains.active(forTruncation): // A commit now would mark new records at the truncated offsets as done.
		return commitNever
	case p.drains.awaitsCommit():
		return commitFinal
	case p.phase == lingering:
		return commitEager
	case p.idle:
		return commitIdle
	}
	return commitPeriodic
}
