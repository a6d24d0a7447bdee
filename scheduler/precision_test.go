package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestSendTimeIsDueTimeRoundedUpToConfiguredPrecision(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		const step = 20
		w.precision = step * time.Millisecond
		w.start()
		start := time.Now().Add(time.Second).UnixMilli()
		for _, after := range []int64{0, 1, 19, 20, 21, 999, 1001, 90*60_000 + 7} {
			w.topic.addDue("a", start+after)
		}
		for range 300 { // Each arrival wakes the loop between two multiples.
			w.topic.add("a", 50*time.Millisecond)
			w.after(7 * time.Millisecond)
		}
		w.after(2 * time.Hour)
		require.Len(t, w.out.all(), 308)
		for _, s := range w.out.all() {
			require.Equal(t, (s.due+step-1)/step*step, s.at.UnixMilli(), "offset %d", s.offset)
		}
	})
}

func TestFetchingAtEverySecondMultipleKeepsLatenessBound(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		const step = 20
		w.precision = step * time.Millisecond
		w.start()
		w.after(time.Until(time.Now().Add(time.Second).Truncate(2 * w.precision)))
		fetched := time.Now().UnixMilli()
		w.after(time.Millisecond) // The response arrives after the multiple.
		var limits []int64
		for written := fetched - 2*step + 1; written <= fetched; written++ {
			for ms, limit := range map[int64]int64{0: 2 * step, step - 1: 2 * step, step: step, 3 * step: step} {
				w.topic.putAt(written, header(delay.HeaderTargetTopic, "a"), header(delay.HeaderDelayMS, strconv.FormatInt(ms, 10)))
				limits = append(limits, limit)
			}
		}
		w.after(time.Second)
		require.Len(t, w.out.all(), len(limits))
		for _, s := range w.out.all() {
			require.GreaterOrEqual(t, s.at.UnixMilli(), s.due, "offset %d", s.offset)
			require.LessOrEqual(t, s.at.UnixMilli()-s.due, limits[s.offset], "offset %d", s.offset)
		}
	})
}
