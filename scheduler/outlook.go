package scheduler

import (
	"context"
	"math"
	"time"

	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/offset/decide"
)

// outlookWait is how long Outlooks lets a partition wait for the answer to its own requests, which saves the caller a poll.
const outlookWait = 2 * time.Millisecond

// Outlooks wakes every partition, and returns what each still has to do. With commit, uncommitted progress is committed
// at once, and counts as work until it is. It is meant for a caller that has moved the Clock (see Clock.Shift).
func (s *Scheduler) Outlooks(ctx context.Context, commit bool) ([]figures.Outlook, error) {
	partitions := s.all()
	answers := make(chan figures.Outlook, len(partitions))
	var waits []commandWait
	for _, p := range partitions {
		done := make(chan struct{})
		asked := p.do(func(p *partition) {
			hasProgress := p.intake.hasProgress() && !p.intake.candidate.undecided
			p.catchUp(commit && hasProgress)
			answers <- p.outlook(commit && hasProgress)
			close(done)
		})
		if asked {
			waits = append(waits, commandWait{done, p.quit})
		}
	}
	if !await(ctx, waits) {
		return nil, context.Cause(ctx)
	}
	outlooks := make([]figures.Outlook, len(answers))
	for i := range outlooks {
		outlooks[i] = <-answers
	}
	return outlooks, nil
}

// catchUp runs a turn, and further ones while the partition's requests are answered within outlookWait.
func (p *partition) catchUp(commit bool) {
	var timeout <-chan time.Time
	for {
		if commit && p.committer.unsaved >= unsavedProgress {
			p.committer.markUrgent()
		}
		p.turn()
		committing := commit && p.committer.inFlight
		if p.port.InFlight() == 0 && !p.barrier.asking && !committing {
			return
		}
		if timeout == nil {
			timeout = time.After(outlookWait)
		}
		select {
		case <-p.port.Ready():
		case w := <-p.barrier.answers:
			p.barrier.accept(p.store, w)
		case r := <-p.committer.results:
			p.commitAnswered(r)
		case <-timeout:
			return
		}
	}
}

func (p *partition) outlook(commit bool) figures.Outlook {
	o := figures.Outlook{Topic: p.claim.Topic, Partition: p.claim.Partition, Position: p.readPosition(), Next: figures.NothingDue}
	if p.phase == gone {
		return o
	}
	var overdue bool
	o.Waits, o.Next, overdue = p.store.Outlook()
	add := func(applies bool, reason figures.WaitReason, detail string) {
		if applies {
			o.Waits = append(o.Waits, figures.Wait{Subject: p.name, Reason: reason, Detail: detail})
		}
	}
	offsets := p.store.Offsets()
	hold := offsets.Hold()
	held := hold != nil && !hold.Decided && offsets.Kept() > 0
	add(held, figures.WaitHeld, "run scheduler offsets accept")
	add(overdue, figures.WaitBusy, "due records are not sent")
	add(commit && !p.committer.settled(), figures.WaitBusy, "its progress is not committed")
	// A partition that has not started would judge its records by the moved clock, and might hold them as overdue.
	starting := !p.intake.start.done() && !p.intake.candidate.undecided
	add(p.awaited.any(), figures.WaitBusy, "the partition waits for a lookup")
	add(starting || p.phase != running, figures.WaitBusy, "the partition is not running")
	return o
}

// readPosition returns the offset below which every record was scheduled or found to be another program's.
func (p *partition) readPosition() int64 {
	switch {
	case !p.intake.candidate.undecided:
		return p.store.Offsets().Next()
	case p.intake.candidate.skipped >= decide.ForeignAfter:
		return math.MaxInt64
	}
	return p.reader.logEnd
}
