package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// One target partition of twelve has been failing for a long time, while the others accept records.
func TestFailingTargetPartitionKeepsCommitSmall(t *testing.T) {
	const n, since = 200_000, 1000
	bad := Part{Index: 3, Of: 12}
	tr := newTracker(0)
	own := tr.PartBy(laneA, bad, 0)
	for o := range int64(n) {
		tr.Read(o, o, laneA, false)
		tr.Due(o, o, laneA)
		if o >= since && bad.takes(int32(o)) {
			tr.Move(o, o, laneA, own)
			continue
		}
		tr.Complete(o, o, laneA)
	}
	require.Less(t, tr.Exceptions(), 10)
	e := tr.Encode(4096)
	require.Zero(t, e.Dropped)
	require.Less(t, len(e.Metadata), 200)

	next := restarted(t, e, 5)
	for o := e.Offset; o < n; o++ {
		in, done := next.ReadKeyed(o, o, laneA, int32(o), false)
		require.Equal(t, o < since || !bad.takes(int32(o)), done, o)
		if !done {
			require.Equal(t, own, in)
		}
	}
	require.Less(t, next.Exceptions(), 10, "a second restart finds the same")
	require.Equal(t, e.Offset, next.Encode(4096).Offset)
	require.Less(t, len(next.Encode(4096).Metadata), 200)
	require.NoError(t, next.verify())
}

func TestKeylessRecordIsNotInLaneOfIsolatedPartition(t *testing.T) {
	require.False(t, Part{Index: 0, Of: 1}.takes(NoKey))
	require.True(t, Part{Index: 0, Of: 1}.takes(0))
}

// stalledPartition completes 2000 records, except those from 100 on that a partitioner sends to
// partition 3 of 12.
func stalledPartition(partitioner uint32, format Format) (e Encoded, waits func(offset int64) bool) {
	bad := Part{Index: 3, Of: 12}
	waits = func(o int64) bool { return o >= 100 && bad.takes(fact{key: int32(o)}.hash(partitioner)) }
	tr := newTracker(0)
	tr.SetFormat(format)
	for o := range int64(2000) {
		tr.Read(o, o, laneA, false)
		tr.Due(o, o, laneA)
		if waits(o) {
			tr.Move(o, o, laneA, tr.PartBy(laneA, bad, partitioner))
		} else {
			tr.Complete(o, o, laneA)
		}
	}
	return tr.Encode(4096), waits
}

func TestProgressSurvivesPartitionerChange(t *testing.T) {
	for writer := range uint32(3) {
		e, waits := stalledPartition(writer, DS2)
		require.Equal(t, writer != 0, Version(e.Metadata) == 2, "ds1 cannot name a partitioner")
		for reader := range uint32(3) {
			next := restarted(t, e, 5)
			for o := e.Offset; o < 2000; o++ {
				in, done := next.ReadPlaced(o, o, laneA, fact{key: int32(o)}.placement(reader), false)
				require.Equal(t, !waits(o), done, "writer %d, reader %d, offset %d", writer, reader, o)
				if !done && o < 1900 { // The last records may be past the horizon, so their lane is not checked.
					require.Equal(t, reader == writer, in != laneA, "isolated")
				}
			}
		}
	}
}

func TestCommitFormatV1KeepsProgressAfterPartitionerChange(t *testing.T) {
	e, waits := stalledPartition(1, DS1)
	require.Equal(t, 1, Version(e.Metadata))
	next := restarted(t, e, 5)
	for o := e.Offset; o < 2000; o++ {
		_, done := next.ReadKeyed(o, o, laneA, int32(o), false)
		require.Equal(t, !waits(o), done, o)
	}
}

func TestCommitWrittenWithUnknownPartitionerLosesNoRecord(t *testing.T) {
	e, waits := stalledPartition(1, DS2)
	rewritten := restarted(t, e, 5).Encode(4096) // committed again in metadata format ds1, before the rebuild has finished
	require.Equal(t, 1, Version(rewritten.Metadata))
	for _, e := range []Encoded{e, rewritten} {
		next := restarted(t, e, 5)
		for o := e.Offset; o < 2000; o++ {
			_, done := next.ReadKeyed(o, o, laneA, int32(o), false)
			require.False(t, done && waits(o), o)
		}
	}
}
