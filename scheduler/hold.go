package scheduler

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// holdStart holds the overdue records of a partition without a usable commit, if they may
// have been delivered before.
//
// The first record decides, not the first batch: that has none where retention has moved
// the log's start. What was written since the claim is new, whatever its timestamp.
func (p *partition) holdStart(b *Batch, wall time.Time) {
	if p.known || p.claim.Committed >= 0 || len(b.Records) == 0 || p.tracker.Hold() != nil {
		return
	}
	first := &b.Records[0]
	cause := p.holdCause(wall.Sub(time.UnixMilli(first.Timestamp)))
	if cause == "" || first.Offset >= p.rebuild.target {
		return
	}
	p.tracker.SetHold(&offset.Hold{From: first.Offset, Below: b.LogEnd, Due: wall.UnixMilli()})
	p.commits.dirty = true
	p.log.Error("overdue records may have been delivered before: they are held until you run scheduler offsets accept",
		zap.String("cause", cause), zap.Int64("from", first.Offset), zap.Int64("below", b.LogEnd))
	if p.start.copied && first.AppendTime {
		p.log.Warn("the topic uses LogAppendTime: delays of mirrored records count from the time of copying, " +
			"so a record that was delivered may look pending and be sent again; use CreateTime on mirror topics")
	}
}

// holdCause says why a log of that age may have been delivered before; empty: no reason.
func (p *partition) holdCause(age time.Duration) string {
	switch c := &p.claim; {
	case p.start.copied:
		return "the commit was written for another topic id: a mirror copied it, or the topic was recreated"
	case c.OtherGroup != "":
		return fmt.Sprintf("this group has no commit, and scheduler group %q has read the partition", c.OtherGroup)
	case c.KeptFor > 0 && age > c.KeptFor:
		return fmt.Sprintf("this group has no commit, the first record is %v old, and commits expire after %v", age.Round(time.Second), c.KeptFor)
	}
	return ""
}

// liftEmptyHold ends a hold whose range was read and had no overdue record: there is nothing
// to decide.
func (p *partition) liftEmptyHold() {
	h := p.tracker.Hold()
	if h == nil || h.Decided || h.Due == offset.Everything || p.kept > 0 || p.tracker.Next() < h.Below {
		return
	}
	p.tracker.SetHold(nil)
	p.commits.dirty = true
	p.log.Info("no record was overdue: nothing is held")
}

// holdLog holds all that there is of a log that ends before the committed offset. It
// may be what was sent already, or an older copy with other records.
func (p *partition) holdLog(b *Batch) {
	if b.LogStart >= b.Next {
		return
	}
	p.tracker.SetHold(&offset.Hold{From: b.LogStart, Below: b.Next, Due: offset.Everything})
	p.log.Error("the log ends before the committed offset: what it has is held until somebody decides (scheduler offsets accept)",
		zap.Int64("committed", p.claim.Committed), zap.Int64("from", b.LogStart), zap.Int64("below", b.Next))
}

// fate judges a record by the hold. A refused one is judged by its timestamp: it has no
// due time.
func (p *partition) fate(rec *delay.Record, due int64) offset.Fate {
	f := p.tracker.Hold().Fate(rec.Offset, due)
	switch f {
	case offset.Kept:
		p.tracker.Keep(rec.Offset)
		p.kept++
	case offset.Dropped:
		p.tracker.Advance(rec.Offset + 1)
		p.commits.dirty = true
	case offset.Free, offset.Released:
	}
	return f
}

// Decide carries out what somebody decided about the held records of a partition. False:
// there is no such hold, or it cannot be carried out at the moment.
func (s *Scheduler) Decide(topic string, number int32, d offset.Decision) bool {
	p := s.loop(place{topic, number})
	return p != nil && s.ask(p, func(p *partition) bool { return p.decide(d) })
}

func (p *partition) decide(d offset.Decision) bool {
	h := p.tracker.Hold()
	if !d.About(h) || p.phase != running || p.verdict != nil {
		return false
	}
	p.log.Info("it was decided what becomes of the held records", zap.Int64("held", p.kept), zap.Int64("below", d.Below), zap.Int64("since_ms", d.Since))
	p.verdict, p.verdictBy = h.Decide(d.Since), p.s.parts.Clock.Boot()+patience
	p.port.Withdraw()
	return true
}

// carryOut reads the partition again under a decided hold, once nothing is in flight
// that would be sent a second time.
func (p *partition) carryOut(boot time.Duration) {
	h := p.verdict
	switch {
	case h == nil:
		return
	case p.phase != running:
		p.verdict = nil // it is asked for again
		return
	case p.awaits(p.verdictBy, boot):
		return
	}
	known, from := p.tracker.Snapshot(), p.tracker.Low()
	if h.Due == offset.Everything {
		from = min(from, h.From)
	}
	known.Hold, p.verdict = h, nil
	p.again(known, from)
}
