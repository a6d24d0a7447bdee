package offset

import (
	"math"
	"slices"
	"sort"
)

// If Kafka's retention deletes a pending record, the first copy of that record later in the log is accepted in its place. Copies
// of deleted records that were not pending are rejected. If the tracker cannot tell whether a deleted record was pending, the
// record stays lost, as it would be without a copy.

// maxDeleted is the most ranges of deleted offsets that a tracker remembers.
const maxDeleted = 1 << 12

// deleted tracks the records that Kafka has deleted and that may have been pending.
type deleted struct {
	pending    []span // the deleted offsets that may have been pending, ascending
	adoptedEnd int64  // the offset after the last deleted record whose copy was accepted in its place

	// predicted has the deleted offsets that may or may not have been sent. The restored commit says only up to which due time
	// records were sent, and a deleted record's due time is unknown. No record due after sentUntil was sent.
	predicted []span
	sentUntil int64
}

func (d *deleted) add(sp span) {
	if sp.from >= sp.to {
		return
	}
	i := sort.Search(len(d.pending), func(i int) bool { return d.pending[i].to >= sp.from })
	j := i
	for ; j < len(d.pending) && d.pending[j].from <= sp.to; j++ {
		sp = span{min(sp.from, d.pending[j].from), max(sp.to, d.pending[j].to)}
	}
	d.pending = slices.Replace(d.pending, i, j, sp)
	if len(d.pending) > maxDeleted {
		d.pending = d.pending[1:]
	}
}

// MarkLost notes that Kafka deleted a pending record before it was sent, so that a copy of the record may still be accepted.
func (t *Tracker) MarkLost(offset int64) { t.copies.deleted.add(span{offset, offset + 1}) }

// HasDeleted reports whether Kafka has deleted records that may have been pending.
func (t *Tracker) HasDeleted() bool { return len(t.copies.deleted.pending) > 0 }

// CancelDeleted cancels a record that Kafka has deleted, so that later copies of it are rejected. It reports whether a copy
// could still have been accepted before the call.
func (t *Tracker) CancelDeleted(offset int64) bool {
	c := &t.copies
	if _, adopted := c.adopted[offset]; adopted || !contains(c.deleted.pending, offset) {
		return false
	}
	c.adopt(offset)
	return true
}

// addUnread notes that Kafka deleted records before this tracker read them, so that they may have been pending. start is the
// log's new start offset. Offsets that a restored commit lists as done are left out.
func (d *deleted) addUnread(t *Tracker, start int64) {
	var unread []span
	for run := range t.knownPending().runs(t.next, min(start, t.position())) {
		// If there are too many deleted ranges to remember, keep the oldest: the copies of their records come first in the log.
		unread = append(unread, run)
		if len(unread) == maxDeleted-1 {
			break
		}
	}
	unread = subtract(union(unread, clip([]span{{t.position(), start}}, 0, start)), t.skips.restored)
	for i := range t.restored.unread {
		seg := &t.restored.unread[i]
		covered := clip([]span{{seg.from, seg.to}}, t.next, start)
		switch latest := seg.greatest(); {
		case seg.whole:
			unread = subtract(unread, covered)
		case latest == noKey, len(covered) == 0:
		case seg.stale:
			d.predicted = union(d.predicted, subtract(covered, seg.pending))
			d.sentUntil = math.MaxInt64
		default:
			d.predicted = union(d.predicted, subtract(covered, seg.pending))
			d.sentUntil = max(d.sentUntil, latest.Due)
		}
		unread = subtract(unread, seg.done)
	}
	for _, sp := range unread {
		d.add(sp)
	}
}

// MayHaveSent reports whether an earlier owner of the partition may have sent the record at the offset original before Kafka
// deleted it. Call it for a copy of that record for which Verdict returned OriginalUnknown. Pass the copy's offset, and its due
// time or Refused.
func (t *Tracker) MayHaveSent(offset, original, due int64) bool {
	c := &t.copies
	return !c.doubts(offset, original) && contains(c.deleted.predicted, original) && due <= c.deleted.sentUntil
}

// verdictsAt returns what a commit with the watermark low stores about copies of pending records: which were accepted or
// rejected. It adds the last range of pending records that Kafka deleted below low, so that the partition's next owner can still
// accept copies of them. That owner detects deletions above low itself.
//
// The range's end is stored in the field knownFrom. Its start is stored by listing all lower offsets as rejected copies, which is
// harmless because Kafka has deleted those offsets too.
func (c *copies) verdictsAt(low int64) verdicts {
	v := verdicts{judged: c.judged, rejected: c.rejected, requestEnd: c.requestEnd, forgottenEnd: c.forgottenEnd}
	d := &c.deleted
	runs := subtract(clip(d.pending, d.adoptedEnd, low), d.predicted)
	if len(runs) == 0 {
		return v
	}
	last := runs[len(runs)-1]
	v.knownFrom = last.to
	if last.from > 0 {
		v.judged = max(v.judged, last.from)
		v.rejected = union([]span{{0, last.from}}, v.rejected)
	}
	return v
}

// restoreDeleted reads from a commit the range of records that Kafka deleted while they may have been pending. See verdictsAt.
func (c *copies) restoreDeleted(v verdicts) {
	for _, sp := range subtract([]span{{0, v.knownFrom}}, v.rejected) {
		c.deleted.add(sp)
	}
}
