package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

// If the scan waited for a stalled reader, carrying would stop, and only carrying can free index space for that reader.

func TestFullIndexStillCancelsCarriedCopyOfDeletedRecord(t *testing.T) {
	slow(t)
	for _, effect := range []string{"none", "replacement", "cancel"} {
		t.Run(effect, func(t *testing.T) {
			withCarry(t, time.Minute, func(_ *testing.T, w *verifier) {
				original := w.add("order", 2*time.Minute)
				w.overfill(2 * time.Minute)
				copied := w.copyOf(original)
				switch effect {
				case "replacement":
					w.add("order", 2*time.Minute)
					w.records[original].byNameAt = nowMilli()
				case "cancel":
					w.cancel("order", original)
				}
				w.deleteWhileDown(original+1, copied)
				w.finish(8 * time.Minute)
			})
		})
	}
}

// shrinkAfterCopy leaves an accepted copy whose original lies beyond a full index, and returns that original.
func (l *verifier) shrinkAfterCopy() int64 {
	const records = 4000
	l.addNamed(records, 2*time.Minute)
	l.start()
	l.after(2 * time.Second)
	l.land(l.copyOf(records - 1))
	l.limit = small / 4
	l.crashAndRestart(0)
	l.after(2 * time.Second)
	require.True(l.t, l.degraded(degradedBudget))
	return records - 1
}

func TestFullIndexDeliversCarriedRecordWhoseOriginalIsUnread(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(_ *testing.T, w *verifier) {
		w.shrinkAfterCopy()
		w.finish(8 * time.Minute)
	})
}

func TestUnreadRecordCanBeCancelledWithFullIndex(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		carried := w.shrinkAfterCopy()
		control := w.control(carried-1, carried)
		w.after(3 * time.Second)
		require.Equal(t, []offset.Outcome{offset.Cancelled, offset.NotPending}, w.receipt(control, 2))
		w.records[carried-1].byPosition, w.records[carried-1].confirmedAt = 1, nowMilli()
		w.finish(8 * time.Minute)
	})
}
