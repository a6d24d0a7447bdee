package scheduler

import (
	"time"

	"delay-scheduler/offset"
)

// commit commits the partition's progress. Under exactly-once, the records waiting to be sent go in the same transaction. If the
// required progress does not fit in the commit metadata, commit repeats the previous commit, which renews the lease.
func (p *partition) commit(boot time.Duration) {
	offsets, c := p.store.Offsets(), p.committer
	p.canceller.expireReceipts(offsets, boot)
	p.sentFormat = p.format()
	offsets.SetFormat(p.sentFormat)
	var d draft
	switch candidate := &p.intake.candidate; {
	case candidate.undecided:
		d = draft{Encoded: offset.Encoded{Offset: candidate.from, Metadata: offset.Candidate}, ok: true}
	case c.lacksTransactor():
		p.transactions.discard()
	default:
		d = p.progress.encode(p.store, p.drains.awaitsCommit(), boot)
	}
	switch {
	case d.ok:
		if c.commit(d.Encoded, p.reader.reached.Epoch, d.records, boot); d.outdated {
			c.markDirty()
		}
	case d.waits:
		c.postpone(boot)
	default:
		c.repeat(boot)
	}
}

// cannotCommit blocks carrying briefly in every rebuild and rebalance, so it does not count as a failure.
const cannotCommit = "the partition cannot commit at the moment"

// carry does the next step of copying old pending records before retention deletes them, and returns when to call it again. It
// copies only while the partition can commit, because only the commit tells the next owner which copies were accepted.
func (p *partition) carry(now int64, boot time.Duration) time.Duration {
	if p.carrier == nil {
		return never
	}
	p.canceller.copies.forgetInFlight() // The records just sent have made the cached list of in-flight offsets out of date.
	c, blocked := p.committer, ""
	switch {
	case p.s.parts.Appender == nil:
		blocked = "the scheduler has no Appender"
	case p.format() == offset.DS1:
		blocked = "the group has an old member, or commit.format is ds1: upgrade all members, and remove that setting"
	case !p.phase.sends(), !c.leased(boot), p.drains.resetting(), !p.progress.mayCarry(p.store.Offsets()):
		blocked = cannotCommit
	case !p.intake.rebuild.judged(p.store.Offsets()): // Copy nothing yet: the unread part of the log may already have copies of the pending records.
		return never
	case offset.Version(c.previous().metadata) < 3:
		blocked = "no commit has room for copies yet: check the commit errors, or raise commit.metadata_limit"
		if !c.inFlight && !p.progress.keepsCommit() {
			c.markDirty()
		}
	}
	p.carrier.observeCommit(p.progress.full())
	return p.carrier.advance(p.store, blocked, p.judged(), c.limit, now, boot)
}

// judged returns the offset below which the reader or the scan has given every copy a verdict.
func (p *partition) judged() int64 { return max(p.store.Offsets().Next(), p.barrier.scan.judged) }

// format returns the metadata format for the next commit. Under exactly-once, or once a target was paused or rate-limited, it
// prefers the format with separate progress for each lagging target, so that a crash does not repeat records already sent.
func (p *partition) format() offset.Format {
	return p.committer.format(p.sender.limits.used() || p.transactions != nil)
}

func (p *partition) commitMode() commitMode {
	switch {
	case !p.phase.sends() && p.phase != draining, !p.intake.hasProgress():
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
