package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

// addNamed appends n records with distinct names, and returns the first offset.
func (l *verifier) addNamed(n int, wait time.Duration) (first int64) {
	first = l.topic.logEnd()
	for at := range int64(n) {
		l.add(strconv.FormatInt(first+at, 10), wait)
	}
	return first
}

// overfill starts a scheduler whose index has space for about a quarter of the records.
func (l *verifier) overfill(wait time.Duration) {
	l.limit = small / 4
	l.addNamed(4000, wait)
	l.start()
	l.after(2 * time.Second)
	require.True(l.t, l.degraded(degradedBudget))
}

func TestCarryKeepsAllRecordsWithNearlyFullIndex(t *testing.T) {
	slow(t)
	for _, n := range []int{10_000, 11_000, 12_000} { // These sizes fill the name tables to different load factors.
		withCarry(t, 24*time.Second, func(t *testing.T, w *verifier) {
			w.addNamed(n, 50*time.Second)
			w.limit = 2 * small
			w.start()
			w.after(2 * time.Second)
			w.limit = w.status().IndexBytes * 4 / 3 * 100 / 93
			w.crashAndRestart(2 * time.Second)
			require.Empty(t, w.s.Troubles())
			w.after(28 * time.Second)
			require.Greater(t, w.topic.logStart(), int64(n-1))
			require.Equal(t, n, w.status().Pending, "all copies were read")
			w.finish(time.Minute)
		})
	}
}

// Each carried record frees index space for an unread one, which is then carried too.
func TestRecordsThatDoNotFitInIndexAreStillCarried(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.overfill(4 * time.Minute)
		for range 5 {
			w.after(41 * time.Second)
			require.Less(t, w.status().Pending, 2000)
			require.False(t, w.degraded(DegradedCarry))
			require.LessOrEqual(t, w.status().IndexBytes, 2*w.limit)
			w.crashAndRestart(0)
		}
		w.finish(10 * time.Minute)
		require.Zero(t, w.counted("delay_scheduler_lost_offsets_total"))
	})
}

func TestCancelReachesCarriedRecordEvenIfIndexIsFull(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.overfill(2 * time.Minute)
		for at := int64(0); at < 4000; at += 7 {
			w.cancel(strconv.FormatInt(at, 10), at)
		}
		control := w.control(1, 3998) // Offset 1 is in the index, and offset 3998 is still unread.
		w.records[1].byPosition, w.records[3998].byPosition = 1, 1
		w.after(3 * time.Second)
		require.Equal(t, []offset.Outcome{offset.Cancelled, offset.Cancelled}, w.receipt(control, 2))
		w.records[1].confirmedAt, w.records[3998].confirmedAt = nowMilli(), nowMilli()
		w.after(35 * time.Second)
		for at := int64(2); at < 4000; at += 7 { // These records have been carried by now, and most copies are unread.
			w.cancel(strconv.FormatInt(at, 10), at)
		}
		w.finish(10 * time.Minute)
	})
}

func TestCancelOfRejectedCopyReportsNotPending(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		w.overfill(2 * time.Minute)
		control := w.control(w.land(w.copyOf(0), w.copyOf(0)))
		w.after(3 * time.Second)
		require.Equal(t, []offset.Outcome{offset.NotPending}, w.receipt(control, 1))
	})
}

func TestOriginalsAreSentIfCopiesAreTruncatedWithFullIndex(t *testing.T) {
	slow(t)
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		w.overfill(2 * time.Minute)
		end := w.topic.logEnd()
		w.land(w.copyOf(0), w.copyOf(1))
		w.after(2 * time.Second)
		require.EqualValues(t, 2, w.status().Committed)
		w.topic.truncate(end)
		w.finish(10 * time.Minute)
	})
}

func TestCarriedRecordIsSentIfBrokerReportsTooLowLogEnd(t *testing.T) {
	slow(t)
	withCarry(t, time.Hour, func(_ *testing.T, w *verifier) {
		w.overfill(2 * time.Minute)
		end := w.topic.logEnd()
		w.land(w.copyOf(0))
		w.topic.change(func() { w.topic.staleEnd = end })
		w.after(3 * time.Second)
		w.topic.change(func() { w.topic.staleEnd = 0 })
		w.finish(10 * time.Minute)
	})
}

// The index is too full to read the original of a copy that a former owner wrote. Carrying must not wait until that copy is
// accepted or rejected, or it would never resume.
func TestCarryContinuesIfIndexIsTooFullToReadACopysOriginal(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(_ *testing.T, w *verifier) {
		w.overfill(2 * time.Minute)
		w.land(w.copyOf(3999))
		w.after(3 * time.Minute)
		w.finish(5 * time.Minute)
	})
}
