package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/figures"
)

func TestRecentRetriesCountFirstAndLastFailures(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Second)
		w.start()
		for _, failure := range []int{1, 1, 2, 3, 4} {
			w.fail(failure, time.Minute)
			w.after(time.Minute)
		}
		require.Equal(t, []figures.Retries{{Business: "a", Began: 2, Exhausted: 1}}, w.s.RecentRetries())
		w.after(figures.RetriesFor)
		require.Empty(t, w.s.RecentRetries())
	})
}
