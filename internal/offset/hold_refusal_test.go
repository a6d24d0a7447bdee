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
		tr.Due(at, 50)
	}
	doneAfter := func(batch ...int64) (done []bool) {
		enc, fits := tryCommit(t, tr, new(memoryLog), 4096, batch, 0)
		require.True(t, fits)
		next, fallback := restored(decoded(t, enc)), restored(asFallback(t, enc))
		for at := range int64(3) {
			next.MarkHeldRefusal(at)
			fallback.MarkHeldRefusal(at)
			done = append(done, next.Read(at, 50, HeldLane, true))
			require.Equal(t, done[at], fallback.Read(at, 50, HeldLane, true), "offset %d", at)
		}
		return done
	}
	require.Equal(t, []bool{false, true, false}, doneAfter(1))
	require.Equal(t, []bool{false, false, true}, doneAfter(2), "after an abort")
}
