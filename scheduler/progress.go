package scheduler

import (
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// commit sends the partition's progress, and under exactly-once its batch. If the progress cannot
// be written without a gap that matters, it repeats the previous commit, which renews the lease.
func (p *partition) commit(boot time.Duration) {
	offsets, c := p.store.Offsets(), p.committer
	p.canceller.expireReceipts(offsets, boot)
	p.sentFormat = p.format()
	offsets.SetFormat(p.sentFormat)
	offsets.AllowSkips(p.reader.reached.Epoch.Known())
	var (
		enc     offset.Encoded
		records []delay.Outgoing
		ok      bool
	)
	switch x, candidate := p.transactions, &p.intake.candidate; {
	case candidate.undecided:
		enc, ok = offset.Encoded{Offset: candidate.from, Metadata: offset.Candidate}, true
	case x.keepsCommit():
		x.discard()
	case x != nil:
		enc, records, ok = x.seal(p.store, c.limit, len(c.previous().metadata), boot)
	default:
		enc, ok = offsets.Encode(c.limit), true
	}
	if ok {
		c.commit(enc, p.reader.reached.Epoch, records, boot)
	} else {
		c.repeat(boot)
	}
}

// format gives every lagging target a horizon where a crash must not repeat its backlog.
func (p *partition) format() offset.Format {
	return p.committer.format(p.sender.limits.used() || p.transactions != nil)
}

func (p *partition) commitMode() commitMode {
	switch {
	case !p.phase.sends() && p.phase != draining, !p.intake.hasProgress(p.store):
		return commitNever
	case p.drains.active(forTruncation): // The completed set would call new records done.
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
