package offset

import (
	"iter"
	"math"
)

// window is the range from the watermark to the reading position, and the pending offsets in it.
type window struct {
	start     int64 // the offset at which reading began
	low, next int64 // the watermark and the reading position
	started   bool  // the tracker has been given at least one record, through Tracker.Read or Tracker.Keep
	pending   offsetSet
}

func (w *window) isNew(offset int64) bool { return offset >= w.next && offset != math.MaxInt64 }

func (w *window) add(offset int64) {
	w.pending.add(offset)
	if w.pending.len() == 1 {
		w.low = offset
	}
}

// advance moves the reading position forward, and reports whether it moved.
func (w *window) advance(next int64) bool {
	if next <= w.next {
		return false
	}
	w.next = next
	if w.pending.len() == 0 {
		w.low = next
	}
	return true
}

// raiseLow is called when the record at offset is no longer pending. If the watermark was at that record, it moves to the
// next pending record, or to the reading position if there is none.
func (w *window) raiseLow(offset int64) {
	if offset == w.low {
		w.low = w.next
		if w.pending.len() > 0 {
			w.low = w.pending.min()
		}
	}
}

// Low returns the watermark. Every record below it is done.
func (t *Tracker) Low() int64 { return t.low }

// Next returns the reading position: the offset after the last record that was read.
func (t *Tracker) Next() int64 { return t.next }

// Above counts the completed records above the watermark. Offsets that have no record count too, because
// the tracker cannot tell them from completed ones.
func (t *Tracker) Above() int64 { return t.next - t.low - int64(t.pending.len()) }

// IsPending reports whether a record was read and is neither complete nor cancelled.
func (t *Tracker) IsPending(offset int64) bool { return t.pending.has(offset) }

// Pending counts the records read and not completed.
func (t *Tracker) Pending() int { return t.pending.len() }

// PendingFrom counts the pending records at or above an offset.
func (t *Tracker) PendingFrom(offset int64) int64 { return t.pending.countFrom(max(offset, t.low)) }

// PendingIn yields the pending offsets in [from, to), ascending.
func (t *Tracker) PendingIn(from, to int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for run := range t.pending.runs(from, to) {
			for at := run.from; at < run.to; at++ {
				if !yield(at) {
					return
				}
			}
		}
	}
}
