package offset

import (
	"math/rand/v2"
	"slices"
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
		tr.Due(offset, 1000, 7)
	}
	tr.Complete(5, 1000, 7)
	for _, offset := range []int64{0, 1, 3} {
		require.True(t, tr.Cancel(offset))
		require.False(t, tr.Cancel(offset))
	}
	e := tr.Encode(4096)
	require.EqualValues(t, 2, e.Offset)
	require.Equal(t, []span{{2, 3}, {4, 5}}, decoded(t, e).segments[0].pending)

	tr.Discard(3, 1000, 7)
	require.Equal(t, 4, tr.Open())
	require.Equal(t, e, tr.Encode(4096))
}

func TestCommitKeepsReceiptsOfLastTwoControlRecords(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	tr := New(Options{})
	tr.SetFormat(DS2)
	tr.Read(0, 1000, 7, false)
	var all [][]Outcome
	for control := range int64(40) {
		outcomes := make([]Outcome, 1024)
		for i := range r.IntN(1025) {
			outcomes[i] = Outcome(r.IntN(3))
		}
		all = append(all, outcomes)
		tr.AddReceipt(NewReceipt(control, outcomes))
		s := decoded(t, tr.Encode(4096))
		require.Equal(t, control+1, s.Floor)
		for at := max(control-1, 0); at <= control; at++ {
			receipt, ok := s.Receipt(at)
			require.True(t, ok)
			for i, want := range all[at] {
				require.Equal(t, want, receipt.Outcome(i))
			}
		}
	}
	require.EqualValues(t, 40, decoded(t, tr.Encode(100)).Floor, "receipts make way for the floor")
	require.EqualValues(t, 30, tr.Snapshot().Below(30).Floor)
}

func TestCommitUsesFormat1UnlessItsContentNeedsFormat2(t *testing.T) {
	tr := New(Options{})
	tr.SetFormat(DS2AllLanes)
	tr.Read(0, 1000, 7, false)
	require.Equal(t, 1, Version(tr.Encode(4096).Metadata))
	tr.AddReceipt(NewReceipt(1, nil))
	tr.Advance(2)
	tr.DropReceipts()
	require.Equal(t, 2, Version(tr.Encode(4096).Metadata))
	tr.SetFormat(DS1)
	require.Equal(t, 1, Version(tr.Encode(4096).Metadata))
	tr.SetFormat(DS2)
	tr.Cancel(0)
	require.Equal(t, 1, Version(tr.Encode(4096).Metadata))
}

func TestCommitWithManyLanesLosesNoRecord(t *testing.T) {
	const n, lanes = 4000, 40
	laneOf := func(offset int64) uint64 { return uint64(10 + offset%lanes) }
	done := func(offset int64) bool { return offset%lanes == 0 || offset < 100+20*(offset%lanes) && offset != 1 }
	tr := New(Options{})
	tr.SetFormat(DS2AllLanes)
	for offset := range int64(n) {
		tr.Read(offset, 1000, laneOf(offset), false)
		if tr.Due(offset, 1000, laneOf(offset)); done(offset) {
			tr.Complete(offset, 1000, laneOf(offset))
		}
	}
	wide := tr.Encode(4096)
	require.Equal(t, 2, Version(wide.Metadata))
	require.False(t, wide.Crowded)
	restoring := New(Options{Start: wide.Offset})
	restoring.Restore(decoded(t, wide))
	narrow := restoring.Encode(4096)
	require.Equal(t, 1, Version(narrow.Metadata))

	for _, e := range []Encoded{wide, narrow} {
		again := New(Options{Start: e.Offset})
		again.Restore(decoded(t, e))
		for offset := e.Offset; offset < n; offset++ {
			found := again.Read(offset, 1000, laneOf(offset), false)
			require.True(t, found == done(offset) || !found && e == narrow, "offset %d", offset)
		}
	}
	tr.SetFormat(DS2)
	require.True(t, tr.Encode(4096).Crowded)
	require.False(t, slices.ContainsFunc(decoded(t, tr.Encode(4096)).segments, func(s segment) bool { return s.hasManyLanes() }))
}
