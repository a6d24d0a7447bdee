package scheduler

import (
	"time"

	"delay-scheduler/internal/kafkaio"
)

// Deleted reports whether the partition's topic was deleted. Such a partition stays assigned until the next rebalance.
func (st *PartitionStatus) Deleted() bool { return st.Phase == gone.String() }

// HasMetrics is false from a minute after the topic's deletion.
func (st *PartitionStatus) HasMetrics() bool { return st.deletedFor < seriesKeptFor }

// afterDeletion returns the status of a partition whose topic was deleted some time ago. Its records are no longer pending
// or overdue, and its errors are only effects of the deletion.
func (st *PartitionStatus) afterDeletion(ago time.Duration) *PartitionStatus {
	recent := ago < lossReportedFor
	return &PartitionStatus{
		Topic: st.Topic, Partition: st.Partition, Phase: st.Phase, Session: st.Session, Names: st.Names, Progress: st.Progress,
		Bytes: st.Bytes, IndexBytes: st.IndexBytes, Gone: st.Gone, Committed: -1, Fetch: kafkaio.ErrGone.Error(),
		RecentlyDeleted: recent, gone: recent && st.mayHaveUnsentRecords(), deletedFor: ago,
	}
}

func (st *PartitionStatus) mayHaveUnsentRecords() bool {
	switch {
	case st.Pending > 0, st.Held != nil:
		return true
	case st.foreign != "":
		return false
	case st.Rebuilding, st.hanging != nil:
		return true
	}
	return st.Position >= 0 && st.Position < st.LogEnd
}
