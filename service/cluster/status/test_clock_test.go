package status

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/base/wall"
)

const month = 30 * 24 * time.Hour

// followTestClock returns a function that moves package wall's clock forward.
func followTestClock(t *testing.T) (step func(time.Duration)) {
	var ahead atomic.Int64
	t.Cleanup(wall.Follow(func() time.Duration { return time.Duration(ahead.Load()) }))
	return func(by time.Duration) { ahead.Add(int64(by)) }
}

func TestStepOfTestClockKeepsMembersReportingAndMovesTheCharts(t *testing.T) {
	step := followTestClock(t)
	twoMembers(t, func(w *world, a, b *Report) {
		for range 10 {
			pass(historyStep)
			a.Total.Length += historyStep
			w.send(a)
			w.send(b)
		}
		before := w.view()
		require.NotEmpty(t, before.History)

		step(month)

		after := w.view()
		require.True(t, after.Complete())
		require.Equal(t, month, after.Now.Sub(before.Now))
		require.Len(t, after.History, len(before.History))
		require.Equal(t, month, after.History[0].End.Sub(before.History[0].End))
	})
}

func TestStepOfTestClockRecountsPendingRecords(t *testing.T) {
	step := followTestClock(t)
	withWriter(t, func(f *fake, _ *Writer, _ *observer.ObservedLogs, stop func()) {
		defer stop()
		f.with(func() { f.pending = 3 })
		pass(2 * Interval)
		f.with(func() { require.Equal(t, 1, f.counts) })

		step(month)
		pass(Interval)

		f.with(func() {
			require.Equal(t, 2, f.counts)
			require.WithinDuration(t, wall.Now(), f.written[len(f.written)-1].At, Interval)
		})
	})
}
