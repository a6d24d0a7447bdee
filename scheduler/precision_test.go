package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
