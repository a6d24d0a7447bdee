package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/evidence"
	"delay-scheduler/offset"
)

// hold makes the records of h wait for an operator's decision, beside those that are held already.
func (in *intake) hold(offsets *offset.Tracker, h offset.Hold, why string) {
	offsets.WidenHold(h)
	in.heldBecause = why
	in.advanced()
	in.log.Error("overdue records may have been delivered before: they are held until you run scheduler offsets accept",
		zap.String("cause", why), zap.Int64("from", h.From), zap.Int64("below", h.Below))
}

// holdIfDoneElsewhere widens the hold over an overdue record that another scheduler group has completed. A commit has no due times
// for the records below its offset or for dead letters, so only the record can show that the hold is too narrow. due is the time
// by which the record is held.
func (in *intake) holdIfDoneElsewhere(offsets *offset.Tracker, at, due int64, deadLetter bool, now int64) {
	others := in.start.elsewhere
	if in.start.stage != reading || at >= others.RefusedBelow {
		return
	}
	// Under a predicted commit, a record that we cancelled ourselves looks pending until its cancel is read.
	predicted := offsets.Restoring() && !offsets.IsExact()
	sent := at < others.Below && !predicted && in.mayBeExact(offsets)
	if !sent && !deadLetter {
		return
	}
	h := offsets.Hold()
	escapesHold := due <= now && h.Fate(at, due) == offset.Free
	if h == nil || !escapesHold {
		return
	}
	in.hold(offsets, offset.Hold{From: at, Below: min(others.RefusedBelow, in.reader.logEnd), Due: now},
		"another scheduler group has continued since this group's commit")
	in.start.stage = rereading
	in.start.elsewhere = evidence.Elsewhere{}
}

// heldByTimestamp reports whether a record that is due after its deadline counts as overdue from its timestamp. It does with the
// progress topic. So does a copy whose hold has ended: after a truncation it would begin a new hold, over delivered copies too.
func (in *intake) heldByTimestamp(offsets *offset.Tracker, isCopy bool) bool {
	if isCopy && offsets.Hold() == nil {
		return true
	}
	return in.mayBeExact(offsets)
}

// mayBeExact reports whether the group uses the progress topic, or that is not known yet.
func (in *intake) mayBeExact(offsets *offset.Tracker) bool {
	if offsets.IsExact() {
		return true
	}
	use, known := in.exact()
	return use || !known
}

// fateOf applies the partition's hold (records that may have been delivered before) to a copy of a pending record. It returns
// whether the copy waits for an operator, was released or dropped by one, or is not held. If the copy must be dead-lettered, pass
// true for refused, and the copy's timestamp as due.
func (in *intake) fateOf(offsets *offset.Tracker, rec *delay.Record, due int64, refused, fromRules bool) offset.Fate {
	cp, own := in.canceller.copies.read(rec)
	switch h := offsets.Hold(); {
	case !own:
		return h.FateOfCopy(rec.Offset, due)
	case !cp.Held:
		return h.Fate(rec.Offset, due)
	case h != nil:
	case offsets.WasReleased(rec.Offset, due, fromRules): // An operator had released this copy; a truncation made us read it again.
		return offset.Released
	default:
		offsets.SetHold(&offset.Hold{From: rec.Offset, Below: max(in.reader.logEnd, rec.Offset+1)})
		in.log.Error("the partition has copies of held records, and no commit has a decision about them: "+
			"they are held until you run scheduler offsets accept", zap.Int64("from", rec.Offset))
	}
	offsets.MarkHeldCopy(rec.Offset)
	if refused {
		due = cp.Timestamp
	}
	return offsets.Hold().FateOfHeldCopy(due)
}

// sentOutsideHold reports whether a record that is due after its deadline was dead-lettered already. Without the progress topic
// such a record is held by its due time, so the hold may not have covered it.
func (in *intake) sentOutsideHold(offsets *offset.Tracker, rec *delay.Record, req *delay.Request, isCopy bool) bool {
	if isCopy {
		cp, own := in.canceller.copies.read(rec)
		if cp.Held || !own { // It is held whatever its due time.
			return false
		}
	}
	if offsets.Hold().Fate(rec.Offset, req.Due) != offset.Free {
		return false
	}
	return offsets.WasSentUnheld(rec.Offset, req.Due, offset.LaneOf(req.Target), req.FromRules)
}

// liftEmptyHold stops waiting for an operator's decision if all held offsets were read and none of their records was overdue.
func (in *intake) liftEmptyHold(offsets *offset.Tracker) {
	h := offsets.Hold()
	undecided := h != nil && !h.Decided
	if !undecided || h.Due == offset.Everything {
		return
	}
	counted := offsets.HoldRead() && in.start.stage != rereading // A widened hold has not met its earlier records yet.
	if !counted || offsets.Kept() > 0 {
		return
	}
	offsets.SetHold(nil)
	in.heldBecause = ""
	in.advanced()
	in.log.Info("no record was overdue: nothing is held")
}

// truncated handles a batch that reports a log truncation, and usually returns nil. If the log ends before the committed offset and
// leader epochs do not explain it, the log may be a restored backup. All its records must then wait for an operator, and the result
// describes them.
func (in *intake) truncated(b *Batch) *offset.Hold {
	in.reader.setReached(b.Reached)
	in.retries.truncate(b.Next)
	endsBelowCommit := in.seen == seenNothing && b.Next < in.start.from
	hasRecords := b.LogStart < b.Next
	mayBeBackup := endsBelowCommit && hasRecords
	if !mayBeBackup || b.Reached.Epoch.Known() {
		return nil
	}
	in.log.Error("the log ends before the committed offset: its records are held until you run scheduler offsets accept",
		zap.Int64("committed", in.claim.Committed), zap.Int64("from", b.LogStart), zap.Int64("below", b.Next))
	return &offset.Hold{From: b.LogStart, Below: b.Next, Due: offset.Everything}
}
