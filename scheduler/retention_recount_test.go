package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEndedRecordsAreNoLongerAtRisk(t *testing.T) {
	const day = 24 * time.Hour
	for _, known := range []bool{true, false} {
		t.Run("retention known at the start: "+strconv.FormatBool(known), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				if known {
					w.retention = 7 * day
				}
				var timers []int64
				for i, wait := range []time.Duration{60 * day, 60 * day, 30 * day} {
					for range 20 {
						w.topic.add("a", 6*day)
					}
					timers = append(timers, w.topic.addNamed(strconv.Itoa(i), "a", wait))
				}
				w.start()
				w.after(time.Second)
				w.reportRetention(7 * day)
				requireAtRisk := func(records int64, longest time.Duration) {
					t.Helper()
					w.after(15 * time.Second)
					require.Equal(t, records, w.status().AtRisk)
					require.Equal(t, longest.Milliseconds(), w.status().AtRiskDelay)
				}
				requireAtRisk(3, 60*day)
				w.topic.cancel("0")
				requireAtRisk(2, 60*day)
				w.control(timers[1])
				requireAtRisk(1, 30*day)
				w.topic.addNamed("2", "a", time.Hour)
				requireAtRisk(0, 0)
				w.reportRetention(8 * day)
				requireAtRisk(0, 0)
				w.reportRetention(day)
				requireAtRisk(60, 6*day)
				require.True(t, w.status().idle)
			})
		})
	}
}

func TestOneRecordAtRiskIsFoundAmongManyCancelledOnes(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 10_000 // more than a recount samples
		w.retention = 24 * time.Hour
		for i := range n {
			w.topic.addNamed(strconv.Itoa(i), "a", 60*w.retention)
			for range 4 { // These keep the cancelled records from being swept.
				w.topic.add("a", time.Hour)
			}
		}
		w.start()
		for i := range n - 1 {
			w.topic.cancel(strconv.Itoa(i))
		}
		w.after(30 * time.Second)
		require.Positive(t, w.status().AtRisk)
		w.topic.cancel(strconv.Itoa(n - 1))
		w.after(30 * time.Second)
		require.Zero(t, w.status().AtRisk)
	})
}

func TestSampledRecountKeepsAllRecordsAtRisk(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 3 * recountSample
		w.retention = 24 * time.Hour
		for range n {
			w.topic.add("a", 60*w.retention)
		}
		w.start()
		w.after(3 * recountEvery)
		require.EqualValues(t, n, w.status().AtRisk)
	})
}
