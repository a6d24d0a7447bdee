package offset

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireStalledPartition reads a commit in which 2000 records are complete, except those from 100 on that a partitioner sends to
// partition 3 of 12. A restart in the middle must change nothing.
func requireStalledPartition(t *testing.T, e Encoded, partitioner uint32) {
	t.Helper()
	for _, restartAt := range []int64{-1, e.Offset, 1000} {
		next := restarted(t, e, 5)
		for o := e.Offset; o < 2000; o++ {
			if o == restartAt {
				next = restarted(t, commitAlone(t, next, 4096), 5)
			}
			f := fact{key: int32(o)}
			waits := f.goesTo(partitioner, Part{Index: 3, Of: 12})
			require.Equal(t, !waits, next.ReadPlaced(o, o, laneA, f.placement(), false), "offset %d", o)
		}
	}
}

func TestCutoffOfTargetPartitionAppliesUnderItsWritersPartitioner(t *testing.T) {
	for writer := range uint32(3) {
		e := stored(t, fmt.Sprint("stalled-partition:", writer))
		require.Len(t, decoded(t, e).segments[0].parts, 1)
		require.Equal(t, writer != 0, Version(e.Metadata) == 2, "ds1 cannot name a partitioner")
		requireStalledPartition(t, e, writer)
	}
	requireStalledPartition(t, stored(t, "stalled-partition:ds1"), 1)
}

func TestCommitWrittenWithUnknownPartitionerLosesNoRecord(t *testing.T) {
	e := stored(t, "stalled-partition:1")
	for _, e := range []Encoded{e, commitAlone(t, restarted(t, e, 5), 4096)} {
		next := restarted(t, e, 5)
		for o := e.Offset; o < 2000; o++ {
			waits := fact{key: int32(o)}.goesTo(1, Part{Index: 3, Of: 12})
			require.False(t, next.Read(o, o, laneA, false) && waits, o)
		}
	}
}
