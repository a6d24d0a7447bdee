package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHeldInvalidRecordStaysPendingIfItsTransactionAborts(t *testing.T) {
	tr := New(Options{})
	tr.SetHold(&Hold{Below: 3, Due: 100, Decided: true})
	for at := range int64(3) {
		tr.MarkHeldRefusal(at)
		tr.Read(at, 50, HeldLane, true)
		tr.Due(at, 50, HeldLane)
	}
	doneAfter := func(assume func()) (done []bool) {
		enc, fits := tr.EncodeWhole(4096, assume)
		require.True(t, fits)
		s, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
		require.NoError(t, err)
		next := New(Options{Start: enc.Offset})
		next.Restore(s)
		for at := range int64(3) {
			next.MarkHeldRefusal(at)
			done = append(done, next.Read(at, 50, HeldLane, true))
		}
		return done
	}
	require.Equal(t, []bool{false, true, false}, doneAfter(func() { tr.Assume(1, 50, HeldLane) }))
	require.Equal(t, []bool{false, false, true}, doneAfter(func() { tr.Assume(2, 50, HeldLane) }), "after an abort")
}
