package scheduler

import (
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

func deleteSource(w *harness) {
	w.group.refuse(kafkaio.ErrGone)
	w.topic.notify(kafkaio.Batch{Err: kafkaio.ErrGone})
	w.after(10 * time.Second)
}

func TestDeletedSourceWithNothingPendingLeavesProcessHealthy(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", time.Second)
		w.start()
		w.after(5 * time.Second)
		deleteSource(w)
		require.Empty(t, w.s.Troubles())
		require.True(t, w.status().RecentlyDeleted)
		w.after(lossReportedFor)
		require.False(t, w.status().RecentlyDeleted)
	})
}

func TestLossByDeletedSourceEndsWithoutRebalance(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", time.Minute)
		w.start()
		w.after(5 * time.Second)
		deleteSource(w)
		require.True(t, w.degraded(degradedGone))
		w.after(lossReportedFor)
		require.Empty(t, w.s.Troubles())
		require.Zero(t, w.status().Overdue)
		require.EqualValues(t, 1, w.status().Gone)
	})
}

func TestDeletedSourceWithUnreadRecordsDegradesHealth(t *testing.T) {
	for name, st := range map[string]PartitionStatus{
		"rebuilding": {Rebuilding: true}, "behind": {Position: 3, LogEnd: 4}, "held": {Held: &Held{}}, "hanging": {hanging: &kafkaio.Transaction{}},
	} {
		troubles := st.afterDeletion(time.Minute).degradations("a")
		require.Len(t, troubles, 1, name)
		require.Equal(t, degradedGone, troubles[0].Reason, name)
	}
}
