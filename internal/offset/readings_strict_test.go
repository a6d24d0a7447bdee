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
			without := tracker.Encode(4096).Metadata
			tracker.BeginStrict(from)
			with := tracker.Encode(4096).Metadata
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

func TestPredictedCommitListsCompletedAmbiguousRecordsUpToALimit(t *testing.T) {
	const due, awaitsDLQ, records = 1000, 3, 10_000
	tracker := New(Options{})
	for at := range int64(records) {
		if at%2 == 0 {
			tracker.Read(at, due, 1, false)
			continue
		}
		tracker.MarkAmbiguous(at)
		tracker.Read(at, Refused, 0, true)
		if at != awaitsDLQ {
			tracker.Complete(at, Refused, 0)
		}
	}
	commit := tracker.Encode(512)
	require.Zero(t, commit.Dropped)

	set, err := Decode(commit.Metadata, TopicID{}, commit.Offset)
	require.NoError(t, err)
	accepting := New(Options{})
	accepting.Restore(set)
	for at := range int64(2 * maxAmbiguousRuns) {
		require.Equal(t, at%2 == 1 && at != awaitsDLQ, accepting.Read(at, due, 1, true), "offset %d", at)
	}
}
