package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommitMetadataIsDecodableAfterLogTruncation(t *testing.T) {
	tracker := New(Options{})
	for _, o := range []int64{10, 20, 80, 90} {
		tracker.Read(o, 1000, 7, false)
		tracker.Due(o, 1000)
	}
	tracker.Complete(90, 1000)
	next := New(Options{Start: 10})
	next.Restore(tracker.Snapshot().Below(50))
	e := commitAlone(t, next, 4096)
	set, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	require.EqualValues(t, 50, set.Reached())
}

// A record that is not due yet cannot have been sent, except up to the last offset that was completed early.
func TestNewRecordsAtCompletedOffsetsArePendingAfterUnnoticedTruncation(t *testing.T) {
	const past, future, early, end = 1000, 9000, 1, 4
	log, tr := new(memoryLog), New(Options{})
	commitExactly(t, tr, log, 4096)
	tr.Read(0, future, 7, false)
	tr.Read(early, future, 7, false)
	tr.Complete(early, future)
	for at := int64(early + 1); at < end; at++ {
		tr.Read(at, past, 7, false)
		tr.Due(at, past)
		tr.Complete(at, past)
	}
	next := New(Options{})
	next.Restore(load(t, commitExactly(t, tr, log, 4096), log).Unverified())
	for at := range int64(end) {
		require.Equal(t, at == early, next.Read(at, future, 7, false), "offset %d", at)
	}
}
