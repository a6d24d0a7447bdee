package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecordsDeletedDuringDowntimeAreReported(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		for range 1000 {
			w.topic.add("a", time.Hour)
		}
		w.start()
		w.after(2 * time.Second)
		w.crash()
		w.topic.cut(1000)
		w.start()
		w.after(time.Second)
		require.Contains(t, w.degradedDetail(degradedGoneRecords), "1000 offsets")
		w.lose() // As when the second member starts.
		w.after(lossReportedFor - 2*time.Second)
		require.True(t, w.degraded(degradedGoneRecords))
		w.after(2 * time.Second)
		require.Empty(t, w.s.Troubles())
	})
}
