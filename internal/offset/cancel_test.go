package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func decoded(t *testing.T, e Encoded) *Set {
	t.Helper()
	s, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	return s
}

func TestCancelAdvancesWatermark(t *testing.T) {
	tr := New(Options{})
	for offset := range int64(6) {
		tr.Read(offset, 1000, 7, false)
		tr.Due(offset, 1000)
	}
	tr.Complete(5, 1000)
	for _, offset := range []int64{0, 1, 3} {
		require.True(t, tr.Cancel(offset))
		require.False(t, tr.Cancel(offset))
	}
	e := commitAlone(t, tr, 4096)
	require.EqualValues(t, 2, e.Offset)
	require.Equal(t, []span{{3, 4}, {5, 6}}, decoded(t, e).exact.tail)
	require.Equal(t, []span{{2, 3}, {4, 5}}, decoded(t, e).segments[0].pending)
}

func TestCommitKeepsReceiptsOfLastTwoControlRecords(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	tr := New(Options{})
	tr.Read(0, 1000, 7, false)
	var all [][]Outcome
	for control := range int64(40) {
		outcomes := make([]Outcome, 1024)
		for i := range r.IntN(1025) {
			outcomes[i] = Outcome(r.IntN(3))
		}
		all = append(all, outcomes)
		tr.AddReceipt(NewReceipt(control, outcomes))
		s := decoded(t, commitAlone(t, tr, 4096))
		require.Equal(t, control+1, s.Floor)
		for at := max(control-1, 0); at <= control; at++ {
			receipt, ok := s.Receipt(at)
			require.True(t, ok)
			for i, want := range all[at] {
				require.Equal(t, want, receipt.Outcome(i))
			}
		}
	}
	require.EqualValues(t, 40, decoded(t, commitAlone(t, tr, 120)).Floor, "receipts make way for the floor")
	require.EqualValues(t, 30, tr.Snapshot().Below(30).Floor)
}

func TestCommitUsesFormat1UnlessItsContentNeedsFormat2(t *testing.T) {
	tr := New(Options{})
	tr.Read(0, 1000, 7, false)
	require.Equal(t, 1, Version(commitAlone(t, tr, 4096).Metadata))
	tr.AddReceipt(NewReceipt(1, nil))
	tr.Advance(2)
	tr.DropReceipts()
	require.Equal(t, 2, Version(commitAlone(t, tr, 4096).Metadata))
	tr.Cancel(0)
	require.Equal(t, 1, Version(commitAlone(t, tr, 4096).Metadata))
}

func TestCommitWithManyLanesLosesAndRepeatsNoRecord(t *testing.T) {
	const n, lanes = 4000, 40
	wide := stored(t, "many-lanes")
	require.True(t, decoded(t, wide).segments[0].hasManyLanes())
	repeated := commitAlone(t, restored(decoded(t, wide)), 4096)
	for _, e := range []Encoded{wide, repeated} {
		require.Equal(t, 2, Version(e.Metadata))
		again := restored(decoded(t, e))
		for offset := e.Offset; offset < n; offset++ {
			done := offset%lanes == 0 || offset < 100+20*(offset%lanes) && offset != 1
			require.Equal(t, done, again.Read(offset, 1000, uint64(10+offset%lanes), false), "offset %d", offset)
		}
	}
}
