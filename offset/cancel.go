package offset

import (
	"encoding/binary"
	"slices"
)

const (
	maxReceipts     = 8 // receipts kept in a commit; several operators may cancel at once
	receiptsDivisor = 4 // receipts may take a quarter of the commit metadata
	outcomeBits     = 2
	outcomesPerByte = 8 / outcomeBits
)

// Outcome is the effect of a control record on one of the records that it cancels.
type Outcome uint8

// The outcomes of a cancellation.
const (
	Cancelled  Outcome = iota
	NotPending         // the record was already complete or cancelled, or does not exist
	InFlight           // the record is being sent, and is cancelled only if that send fails
)

// Receipt reports the outcomes of a control record to its writer. Once the receipt is committed, the
// cancellations survive a crash.
type Receipt struct {
	Control  int64  // the control record's offset
	outcomes string // two bits for each Outcome; trailing zero bytes are left out
}

// NewReceipt returns a receipt with the outcomes in the order of the control record's offsets.
func NewReceipt(control int64, outcomes []Outcome) Receipt {
	var packed []byte
	for i, o := range outcomes {
		if o != Cancelled {
			packed = append(packed, make([]byte, i/outcomesPerByte+1-len(packed))...)
			packed[i/outcomesPerByte] |= byte(o) << (i % outcomesPerByte * outcomeBits)
		}
	}
	return Receipt{control, string(packed)}
}

// Outcome returns the outcome for the control record's i-th offset.
func (r Receipt) Outcome(i int) Outcome {
	if i/outcomesPerByte >= len(r.outcomes) {
		return Cancelled
	}
	return Outcome(r.outcomes[i/outcomesPerByte] >> (i % outcomesPerByte * outcomeBits) & (1<<outcomeBits - 1))
}

// Receipt returns the receipt for the control record at an offset. A commit has only the latest few receipts.
func (s *Set) Receipt(control int64) (Receipt, bool) {
	i := slices.IndexFunc(s.receipts, func(r Receipt) bool { return r.Control == control })
	if i < 0 {
		return Receipt{}, false
	}
	return s.receipts[i], true
}

// cancels holds what a commit stores about cancellations: the floor and the receipts of control records.
type cancels struct {
	any      bool      // Tracker.Cancel has cancelled at least one record
	floor    int64     // the offset after the last control record or accepted copy
	receipts []Receipt // oldest first; Set values share this slice, so it is never changed in place
}

func (c *cancels) restore(s *Set) {
	if s.Floor > c.floor {
		c.floor, c.receipts = s.Floor, s.receipts
	}
}

func (c *cancels) raiseFloor(offset int64) { c.floor = max(c.floor, offset+1) }

func (c *cancels) addReceipt(r Receipt) {
	kept := c.receipts[max(len(c.receipts)-maxReceipts+1, 0):]
	c.receipts = append(slices.Clip(kept), r)
	c.raiseFloor(r.Control)
}

// Cancel marks a pending record as cancelled, and reports whether it was pending. Use it only if the cancel is
// itself a later record in the log: commits may omit the cancellation, and rely on a rebuild to read that record
// again. Unless the cancelled record is under a hold, the caller must later also pass it to Discard or Complete.
func (t *Tracker) Cancel(offset int64) bool {
	if !t.pending.remove(offset) {
		return false
	}
	t.cancels.any = true
	t.holds.held.remove(offset)
	t.exact.unmarkExpired(offset)
	t.recordEnd(offset)
	t.raiseLow(offset)
	return true
}

// Discard removes a cancelled record from its lane. It moves no horizon.
func (t *Tracker) Discard(offset, due int64, lane uint64) {
	t.prediction.open.discard(keyAndLane(offset, due, lane))
}

// Floor returns the offset after the last control record or accepted copy, including those of restored sets.
func (t *Tracker) Floor() int64 { return t.cancels.floor }

// LowerFloor moves the floor back to the log's end, after a truncation has removed the control record.
func (t *Tracker) LowerFloor(end int64) {
	t.cancels.floor, t.cancels.receipts = min(t.cancels.floor, end), nil
	t.copies.verdicts = t.copies.below(end)
}

// AddReceipt puts a receipt into the next commits, and raises the floor.
func (t *Tracker) AddReceipt(r Receipt) { t.cancels.addReceipt(r) }

// DropReceipts removes all cancel receipts from future commits. Once the watermark has passed the floor, commits
// can then use the oldest metadata format (ds1) again.
func (t *Tracker) DropReceipts() { t.cancels.receipts = nil }

// appendControls encodes the floor, the last verdict request, and the latest cancel receipts, as many as fit. most is the
// size limit in bytes.
func (s *Set) appendControls(dst []byte, most int) []byte {
	var written []byte
	n := 0
	if s.judgedAll && s.copies.requestEnd > 0 {
		written, n = Receipt{s.copies.requestEnd - 1, answerOutcomes}.encode(), 1
		most += len(written)
	}
	for _, r := range slices.Backward(s.receipts) {
		if one := r.encode(); n < maxReceipts && len(one)+len(written) <= most {
			written, n = append(one, written...), n+1
		}
	}
	dst = binary.AppendUvarint(dst, uint64(s.Floor))
	return append(binary.AppendUvarint(dst, uint64(n)), written...)
}

func (r Receipt) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(r.Control))
	return append(binary.AppendUvarint(b, uint64(len(r.outcomes))), r.outcomes...)
}

func (r *reader) controls(s *Set) {
	s.Floor = r.offset()
	for range r.count(maxReceipts) {
		s.receipts = append(s.receipts, Receipt{r.offset(), string(r.bytes(r.count(len(r.rest))))})
	}
}
