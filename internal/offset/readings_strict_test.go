package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommitStoresWhereRefusalsBegin(t *testing.T) {
	const logEnd = 5000
	for _, watermark := range []int64{0, 127, 128, 1000} {
		for _, from := range []int64{0, 1, 900, 4000} {
			tracker := New(Options{Start: watermark, Fingerprint: 7})
			tracker.ScopeNames(true, logEnd)
			without := commitAlone(t, tracker, 4096).Metadata
			tracker.BeginStrict(from)
			with := commitAlone(t, tracker, 4096).Metadata
			for metadata, want := range map[string]int64{without: logEnd, with: from, Variant(with, 2): from} {
				set, err := Decode(metadata, TopicID{}, watermark)
				require.NoError(t, err)
				require.Equal(t, want, set.Readings(true, logEnd).StrictFrom())
				require.Equal(t, min(want, 2000), set.Below(2000).Readings(true, 2000).StrictFrom(), "after a truncation")
				require.Equal(t, watermark, set.Reached())
				require.EqualValues(t, 7, set.Fingerprint)
				require.EqualValues(t, readingsTag+1, set.Nonce>>32)
			}
		}
	}
}

func TestUncommittedProgressKeepsItsAcceptedDelays(t *testing.T) {
	earlier := New(Options{})
	earlier.ScopeNames(true, 9)
	earlier.BeginStrict(9)
	tracker := New(Options{})
	tracker.Restore(nil, earlier.Memory())
	tracker.ScopeNames(true, 20)
	require.False(t, tracker.BeginStrict(0))
	require.EqualValues(t, 9, tracker.Readings().StrictFrom())
}

func TestRefusedAmbiguousRecordStaysCompleteForReaderThatAcceptsIt(t *testing.T) {
	const due, awaitsDLQ, records = 1000, 3, 200
	tracker := New(Options{})
	for at := range int64(records) {
		if at%2 == 0 {
			tracker.Read(at, due, 1, false)
			continue
		}
		tracker.MarkAmbiguous(at)
		tracker.Read(at, Refused, 0, true)
		if at != awaitsDLQ {
			tracker.Complete(at, Refused)
		}
	}
	exact := commitAlone(t, tracker, 4096)
	require.Equal(t, Kept, asFallback(t, exact).Hold.Fate(1, due))

	const listedByDueTime = 128 // Such a commit lists only 64 ranges.
	for e, listed := range map[Encoded]int64{exact: records, stored(t, "ambiguous"): listedByDueTime} {
		accepting := restored(decoded(t, e))
		for at := range listed {
			require.Equal(t, at%2 == 1 && at != awaitsDLQ, accepting.Read(at, due, 1, true), "offset %d", at)
		}
	}
}
