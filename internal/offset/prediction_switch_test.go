package offset

import (
	"math/bits"
	"testing"

	"github.com/stretchr/testify/require"
)

// A target partition fails while the log is read again for the switch from exact offsets to the prediction. Its backlog is
// scattered, so that a cutoff for the partition is shorter than a list.
func TestRecordCompletedBeforeSwitchStaysDoneBehindIsolatedPartition(t *testing.T) {
	const last, latestDue = 2000, 300
	lane := LaneOf("a")
	isPending := func(at int64) bool { return at < last && bits.OnesCount64(uint64(at))%2 == 0 }
	dueOf := func(at int64) int64 {
		switch {
		case at == last:
			return latestDue
		case isPending(at):
			return 200
		}
		return 100
	}
	exact := New(Options{})
	require.NotNil(t, exact.Journal())
	exact.UseExact()
	for at := range int64(last + 1) {
		exact.Read(at, dueOf(at), lane, false)
		exact.Due(at, dueOf(at), lane)
		if !isPending(at) {
			exact.Complete(at, dueOf(at), lane)
		}
	}

	switching := New(Options{})
	switching.Restore(exact.ForPrediction(latestDue))
	for at := range int64(last) {
		switching.Read(at, dueOf(at), lane, false)
	}
	failing := switching.PartBy(lane, Part{Index: 0, Of: 2}, 0)
	for at := range int64(last) {
		switching.Move(at, dueOf(at), lane, failing)
	}
	require.True(t, switching.Read(last, latestDue, lane, false))
	switching.UsePrediction()

	commit := switching.Encode(4096)
	set, err := Decode(commit.Metadata, TopicID{}, commit.Offset)
	require.NoError(t, err)
	next := New(Options{})
	next.Restore(set)
	anywhere := Placement{MayTake: func(uint32, Part) bool { return true }}
	for at := range int64(last + 1) {
		_, done := next.ReadPlaced(at, dueOf(at), lane, anywhere, false)
		require.Equal(t, !isPending(at), done, "offset %d", at)
	}
}
