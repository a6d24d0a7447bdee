package pending

import (
	"time"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
)

// HoldsAnyDue reports whether every record in h's offset range waits for an operator's decision, whatever its due time. That
// happens when a scheduler's records in the progress topic are lost. The scheduler marks this case by setting h.Due years ahead.
func HoldsAnyDue(h *offset.Hold, now time.Time) bool { return h.Due > now.AddDate(1, 0, 0).UnixMilli() }

func (p *Partition) widenHold(h offset.Hold) {
	t := p.newVerdicts()
	t.SetHold(p.hold)
	t.WidenHold(h)
	p.hold = t.Hold()
	p.newHold = p.hold
}

// holdAt returns the hold that a scheduler has when it reads an offset.
func (p *Partition) holdAt(at int64) *offset.Hold {
	if at >= p.firstForeign {
		return decide.HoldOverForeign(p.hold, p.firstForeign, p.bounds.Stable)
	}
	return p.hold
}

// changesHold reports whether a record is a copy from another log for which a scheduler begins or widens the hold.
func (p *Partition) changesHold(at int64, e effect) bool {
	if e.fate != misplaced || at < p.from {
		return false
	}
	h := p.holdAt(at)
	return decide.HoldOverForeign(h, at, p.bounds.Stable) != h
}
