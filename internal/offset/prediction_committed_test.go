package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// rebuilding returns a tracker whose commit has n segments of 1,000 offsets. Those of its records are done that are due up to 100.
func rebuilding(n int) *Tracker {
	s := &Set{TopicID: TopicID{1}, Fingerprint: 5}
	for i := range int64(n) {
		s.segments = append(s.segments, segment{from: i * 1000, to: (i + 1) * 1000, horizon: Key{Due: 100, Offset: 10_000}})
	}
	tr := newTracker(0)
	tr.Restore(s)
	return tr
}

func TestOldestRecordNeedsNoFurtherSegment(t *testing.T) {
	tr := rebuilding(maxSegments)
	tr.Read(0, 200, laneA, false)
	tr.Due(0, 200, laneA)
	send := func() { tr.Assume(0, 200, laneA) }
	e, fits := tr.EncodeWhole(4096, send)
	require.True(t, fits)
	next := restarted(t, e, 5)
	require.True(t, next.Read(0, 200, laneA, false))
	require.False(t, next.Read(1, 150, laneA, false))
	require.True(t, next.Read(2, 100, laneA, false))

	tr.Read(1, 150, laneA, false)
	_, fits = tr.EncodeWhole(4096, send)
	require.False(t, fits, "the second record is not done")
}

func TestReadingAloneDoesNotOutgrowLastCommit(t *testing.T) {
	const limit = 256
	dueOf := func(at int64) int64 { return []int64{100, 150, 100}[at*at/7%3] }
	tr := rebuilding(maxSegments)
	tr.Read(0, 900, laneA, false)
	tr.Read(1000, 200, laneA, false)
	tr.Due(1000, 200, laneA)
	sent, fits := tr.EncodeWhole(limit, func() { tr.Assume(1000, 200, laneA) })
	require.True(t, fits)
	tr.Committed(sent.Metadata, 1)
	tr.Complete(1000, 200, laneA)
	for at := int64(1001); at < 7000; at++ {
		tr.Read(at, dueOf(at), laneA, false)
	}

	e, fits := tr.EncodeWhole(limit, func() {})
	require.True(t, fits)
	require.Equal(t, sent, e)
	metadata, _ := tr.Smallest().encode(limit)
	require.Equal(t, sent.Metadata, metadata)

	require.EqualValues(t, 150, dueOf(1001))
	tr.Complete(1001, 150, laneA)
	_, fits = tr.EncodeWhole(limit, func() {})
	require.False(t, fits, "the last commit lacks that record")
}

func TestCancelledRecordInTransactionCompletesNoOther(t *testing.T) {
	tr := rebuilding(maxSegments)
	tr.Read(0, 900, laneA, false)
	tr.Read(1, 200, laneA, false)
	tr.Due(1, 200, laneA)
	tr.Cancel(1)
	_, fits := tr.EncodeWhole(4096, func() { tr.Assume(1, 200, laneA) })
	require.False(t, fits, "the first record is not done")
}
