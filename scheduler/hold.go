package scheduler

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// holdIfUncertain makes overdue records wait for an operator's decision if they may have been delivered before and no usable commit
// says so. It needs the log's first record, so it ignores an empty batch. Records written since the assignment never wait.
func (in *intake) holdIfUncertain(offsets *offset.Tracker, b *Batch, wall time.Time) {
	if in.sawRecord || in.claim.Committed >= 0 && !in.start.unreadable || len(b.Records) == 0 || offsets.Hold() != nil {
		return
	}
	first := &b.Records[0]
	cause := in.holdCause(wall.Sub(time.UnixMilli(first.Timestamp)))
	if cause == "" || first.Offset >= in.rebuild.target {
		return
	}
	offsets.SetHold(&offset.Hold{From: first.Offset, Below: b.LogEnd, Due: wall.UnixMilli()})
	in.advanced()
	in.log.Error("overdue records may have been delivered before: they are held until you run scheduler offsets accept",
		zap.String("cause", cause), zap.Int64("from", first.Offset), zap.Int64("below", b.LogEnd))
	if in.start.copied && first.AppendTime {
		in.log.Warn("the topic uses LogAppendTime: delays of mirrored records count from the time of copying, " +
			"so a record that was delivered may look pending and be sent again; use CreateTime on mirror topics")
	}
}

// holdCause returns why records in a log of the given age may have been delivered before, or "" if there is no reason.
func (in *intake) holdCause(age time.Duration) string {
	switch c := &in.claim; {
	case in.start.unreadable:
		return "the commit metadata is unusable, and delivery is exactly-once"
	case in.start.copied:
		return "the commit was written for another topic id: a mirror copied it, or the topic was recreated"
	case c.OtherGroup != "":
		return fmt.Sprintf("this group has no commit, and scheduler group %q has read the partition", c.OtherGroup)
	case c.KeptFor > 0 && age > c.KeptFor:
		return fmt.Sprintf("this group has no commit, the first record is %v old, and commits expire after %v", age.Round(time.Second), c.KeptFor)
	}
	return ""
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
	if offsets.MarkHeldCopy(rec.Offset); refused {
		due = cp.Timestamp
	}
	return offsets.Hold().FateOfHeldCopy(due)
}

// liftEmptyHold stops waiting for an operator's decision if all held offsets were read and none of their records was overdue.
func (in *intake) liftEmptyHold(offsets *offset.Tracker) {
	h := offsets.Hold()
	if h == nil || h.Decided || h.Due == offset.Everything || offsets.Kept() > 0 || !offsets.HoldRead() {
		return
	}
	offsets.SetHold(nil)
	in.advanced()
	in.log.Info("no record was overdue: nothing is held")
}

// truncated handles a batch that reports a log truncation, and usually returns nil. If the log ends before the committed offset and
// leader epochs do not explain it, the log may be a restored backup. All its records must then wait for an operator, and the result
// describes them.
func (in *intake) truncated(b *Batch) *offset.Hold {
	in.reader.setReached(b.Reached)
	in.retries.truncate(b.Next)
	if in.started || b.Next >= in.start.from || b.Reached.Epoch.Known() || b.LogStart >= b.Next {
		return nil
	}
	in.log.Error("the log ends before the committed offset: its records are held until you run scheduler offsets accept",
		zap.Int64("committed", in.claim.Committed), zap.Int64("from", b.LogStart), zap.Int64("below", b.Next))
	return &offset.Hold{From: b.LogStart, Below: b.Next, Due: offset.Everything}
}
