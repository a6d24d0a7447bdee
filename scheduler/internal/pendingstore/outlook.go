package pendingstore

import (
	"delay-scheduler/internal/figures"
	"delay-scheduler/scheduler/internal/admission"
)

// Outlook returns the targets that have due records, and the next time at which a record may be sent, in epoch ms. overdue is
// true if due records are still in the index, which hides the next time.
func (s *Store) Outlook() (waits []figures.Wait, next int64, overdue bool) {
	pausedDue, anyPaused := s.index.PausedDue()
	pausedOverdue := anyPaused && pausedDue <= s.now
	for _, l := range s.due.lanes.byID {
		if l != nil && (l.due > 0 || l.paused && pausedOverdue) {
			waits = append(waits, figures.Wait{Subject: l.Target, Reason: l.waitReason()})
		}
	}
	if len(s.awaitingDLQ.keys) > 0 {
		waits = append(waits, figures.Wait{Subject: s.cfg.DLQ, Reason: figures.WaitBusy})
	}
	next = figures.NothingDue
	if anyPaused && !pausedOverdue {
		next = s.roundUp(pausedDue)
	}
	if due, ok := s.index.NextDue(); ok {
		overdue = due <= s.roundDown(s.now)
		if !overdue {
			next = min(next, s.roundUp(due))
		}
	}
	return waits, next, overdue
}

func (s *Store) roundUp(ms int64) int64 { return s.roundDown(ms-1) + max(s.cfg.Precision, 1) }

func (l *Lane) waitReason() figures.WaitReason {
	switch {
	case l.inFlight > 0:
		return figures.WaitBusy
	case l.Paused != nil && l.Paused():
		return figures.WaitPaused
	case l.paused: // The target was just resumed.
		return figures.WaitBusy
	case l.Limit.Withholding():
		return figures.WaitRateLimit
	case l.state() != admission.Unlimited:
		return figures.WaitBreaker
	}
	return figures.WaitBusy
}
