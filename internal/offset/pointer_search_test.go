package offset

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

var someSearch = CancelSearch{Through: 1_800_000_000_000, Quiet: 90_000, Whole: true}

// searchedTracker has pending records, and completed ones among them unless every is 0.
func searchedTracker(every int64, search CancelSearch) *Tracker {
	tr := New(Options{Nonce: 7})
	for at := range int64(40) {
		tr.Read(at, 1000+at, 7, false)
		if every > 0 && at%every == 1 {
			tr.Cancel(at)
		}
	}
	tr.SetCancelSearch(search)
	return tr
}

func encodeSearched(tr *Tracker, limit int) (Encoded, bool) {
	tr.Journal().NextWrite(4096, 0, 0)
	return tr.Journal().Encode(limit, nil, 0)
}

func restoreSearched(t *testing.T, e Encoded) *Tracker {
	t.Helper()
	set, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	tr := New(Options{Start: e.Offset, Nonce: 8})
	tr.Restore(set)
	return tr
}

func TestCancelSearchOutlastsOwnersThatHaveReadNothing(t *testing.T) {
	for _, search := range []CancelSearch{{}, {Through: 1}, {Through: 128, Whole: true}, someSearch} {
		for _, every := range []int64{0, 3} {
			tr := searchedTracker(every, search)
			for range 2 {
				e, fits := encodeSearched(tr, 4096)
				require.True(t, fits)
				tr = restoreSearched(t, e)
				require.Equal(t, search, tr.CancelSearch())
			}
		}
	}
}

// Release 1.1.0 reads the fields that the flags announce, and ignores the rest.
func TestCancelSearchChangesOnlyThePointersPadding(t *testing.T) {
	pointer := func(search CancelSearch) []byte {
		return bytesOf(searchedTracker(3, search).Snapshot().pointerSegment(false).lanes, 0)
	}
	without, with := pointer(CancelSearch{}), pointer(someSearch)
	fields := bytes.Index(with, someSearch.append(nil))
	require.Positive(t, fields)
	require.Equal(t, without[:fields], with[:fields])
	require.Empty(t, bytes.Trim(without[fields:], "\x00"))
}

func TestCancelSearchTakesNoRoomFromProgress(t *testing.T) {
	for _, every := range []int64{0, 3} {
		for limit := range 300 {
			without, fitted := encodeSearched(searchedTracker(every, CancelSearch{}), limit)
			with, fits := encodeSearched(searchedTracker(every, someSearch), limit)
			require.Equal(t, fitted, fits, "limit %d", limit)
			if fits {
				require.Equal(t, restoreSearched(t, without).position(), restoreSearched(t, with).position(), "limit %d", limit)
			}
		}
	}
}
