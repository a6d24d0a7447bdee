package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommitMetadataIsDecodableAfterLogTruncation(t *testing.T) {
	tracker := New(Options{})
	for _, o := range []int64{10, 20, 80, 90} {
		tracker.Read(o, 1000, 7, false)
		tracker.Due(o, 1000, 7)
	}
	tracker.Complete(90, 1000, 7)
	next := New(Options{Start: 10})
	next.Restore(tracker.Snapshot().Below(50))
	e := next.Encode(4096)
	set, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	require.EqualValues(t, 50, set.Reached())
}
