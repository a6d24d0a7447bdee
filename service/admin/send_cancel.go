package admin

import (
	"bytes"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// CancelledBy describes the later record that cancelled or replaced a record written by Send.
type CancelledBy struct {
	Effect   string    `json:"effect"`   // EffectCancel or EffectReplace
	Position string    `json:"position"` // topic/partition/offset
	Seen     time.Time `json:"seen"`     // when Send read it
}

// nameWatch reads one source partition, to find the records that cancel or replace a record with a given delay-name.
type nameWatch struct {
	name    []byte
	key     []byte // the key that a cancel or replacement must also have; nil: any key
	pending int64  // offset of the pending record with that name, or -1
}

// recognise returns the earlier record that rec cancels or replaces, if any. The scheduler's copy of a pending record
// (carry) counts as neither.
func (w *nameWatch) recognise(rec *delay.Record, now time.Time) (delivery, bool) {
	effect := delay.EffectOf(rec)
	if effect.Copy || !bytes.Equal(effect.Name, w.name) || w.key != nil && !bytes.Equal(rec.Key, w.key) {
		return delivery{}, false
	}
	d := delivery{
		from:        position{rec.Topic, rec.Partition, w.pending},
		cancelledBy: &CancelledBy{Effect: EffectCancel, Position: fmt.Sprintf("%s/%d/%d", rec.Topic, rec.Partition, rec.Offset), Seen: now},
	}
	w.pending = -1
	if effect.Kind == delay.Replaces {
		d.cancelledBy.Effect = EffectReplace
		w.pending = rec.Offset
	}
	return d, d.from.offset >= 0
}

// cancel counts a record as cancelled. If the cancel came after the due time, the record may be delivered anyway, so
// Send keeps waiting for it until the timeout.
func (s *sender) cancel(sent *Sent, by *CancelledBy) {
	if sent.Arrival != nil || sent.CancelledBy != nil {
		return
	}
	sent.CancelledBy = by
	s.counts.Cancelled++
	if !by.Seen.Before(sent.Due) {
		s.lateCancels++
	}
}

// uncancel stops counting a record as cancelled, because it was delivered after all.
func (s *sender) uncancel(sent *Sent) {
	if sent.CancelledBy == nil {
		return
	}
	if !sent.CancelledBy.Seen.Before(sent.Due) {
		s.lateCancels--
	}
	sent.CancelledBy = nil
	s.counts.Cancelled--
}
