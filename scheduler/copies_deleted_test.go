package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// deleteWhileDown replaces the process. In between, copies land and Kafka deletes the records below an offset.
func (w *harness) deleteWhileDown(below int64, copies ...delay.Record) {
	w.crash()
	w.topic.land(copies)
	w.topic.cut(below)
	w.start()
	w.after(2 * time.Second)
}

func TestDuplicateCopyOfSentRecordIsNotSent(t *testing.T) {
	withAndWithoutRestart(t, func(t *testing.T, w *verifier, perhapsRestart func()) {
		original, next := w.add("", 10*time.Second), w.add("", 10*time.Second)
		w.start()
		w.after(2 * time.Second)
		again, late := w.copyOf(original), w.copyOf(next)
		w.deleteWhileDown(next+1, again)
		w.after(10 * time.Second)
		require.Len(t, w.offsets(), 1)
		perhapsRestart()
		w.land(again, late)
		w.finish(time.Minute)
	})
}

func TestCopiesOfDeletedRecordsCauseNoDuplicates(t *testing.T) {
	for _, where := range []string{"below the watermark", "above the watermark"} {
		t.Run(where, func(t *testing.T) {
			withAndWithoutRestart(t, func(_ *testing.T, w *verifier, perhapsRestart func()) {
				waits := []time.Duration{time.Second, time.Minute}
				if where == "above the watermark" {
					waits = []time.Duration{time.Minute, time.Second}
				}
				first, second := w.add("", waits[0]), w.add("", waits[1])
				copies := []delay.Record{w.copyOf(first), w.copyOf(second)}
				w.start()
				w.after(4 * time.Second)
				w.deleteWhileDown(second+1, copies...)
				perhapsRestart()
				w.land(copies...)
				w.finish(time.Minute)
			})
		})
	}
}

func TestRetentionLossDoesNotDuplicateCarriedRecord(t *testing.T) {
	withAndWithoutRestart(t, func(t *testing.T, w *verifier, perhapsRestart func()) {
		w.limit = small
		carried, lost := w.add("", 10*time.Second), w.add("", 2*time.Minute)
		for range 3000 {
			w.add("", time.Minute)
		}
		w.start()
		w.after(2 * time.Second)
		again, late := w.copyOf(carried), w.copyOf(lost)
		w.land(again)
		w.topic.cut(lost + 1)
		w.after(3 * time.Minute)
		require.EqualValues(t, 1, w.status().Gone)
		perhapsRestart()
		w.land(again, late)
		w.after(time.Minute)
		w.verify()
	})
}

func TestDuplicateCopyOfDeletedRecordIsNotSentWhenIndexIsFull(t *testing.T) {
	slow(t)
	withCarry(t, time.Hour, func(_ *testing.T, w *verifier) {
		pin := w.add("", 2*time.Minute)
		original := w.add("", 2*time.Minute)
		w.overfill(2 * time.Minute)
		again := w.copyOf(original)
		w.land(again)
		w.deleteWhileDown(original+1, again, w.copyOf(pin))
		w.finish(10 * time.Minute)
	})
}

// The copy raced the cancel, and no owner read it before Kafka deleted the original.
func TestCopyOfCancelledDeletedRecordIsNotSent(t *testing.T) {
	for _, by := range []string{"name", "position"} {
		t.Run(by, func(t *testing.T) {
			withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
				original := w.add("order", time.Minute)
				w.add("", time.Minute)
				w.start()
				w.after(2 * time.Second)
				copied := w.copyOf(original)
				if by == "name" {
					w.cancel("order", original)
				} else {
					w.control(original)
				}
				w.deleteWhileDown(original+1, copied)
				w.after(2 * time.Minute)
				require.Equal(t, []int64{original + 1}, w.firstOffsets("a"))
			})
		})
	}
}

// A commit cannot list all rejected copies below its watermark. Reading the log again must not accept them.
func TestCopiesOfCancelledRecordsStayUnsentAfterLogTruncation(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		w.metadataLimit = offset.MinProgressLimit
		w.start()
		for i := range 150 {
			w.topic.skip(int64(1000 + i*i))
			original := w.add("order", 20*time.Minute)
			copied := w.copyOf(original)
			w.cancel("order", original)
			w.land(copied)
		}
		carried := w.add("", 20*time.Minute)
		w.after(2 * time.Second)
		end := w.land(w.copyOf(carried))
		w.crashAndRestart(0)
		w.after(2 * time.Second)
		w.topic.truncate(end)
		w.after(30 * time.Minute)
		require.Equal(t, []int64{carried}, w.firstOffsets("a"))
	})
}
