package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFallbackDoesNotResendExpiredRecords(t *testing.T) {
	const due = 1_000_000
	tr, log := partlyDone(2, 1000), new(memoryLog)
	commitExactly(t, tr, log, MinProgressLimit)
	for at := int64(2); at < 20_000; at++ {
		if tr.Read(at, due, 7, false); at%3 == 0 {
			tr.MarkExpired(at, due)
			tr.Due(at, Refused)
			tr.Complete(at, Refused)
		}
	}
	enc := commitExactly(t, tr, log, MinProgressLimit)
	require.Equal(t, Kept, asFallback(t, enc).Hold.Fate(3, due))

	next := New(Options{})
	next.Restore(load(t, enc, log))
	for at := next.SkipTo(0); at < 20_000; at = next.SkipTo(at + 1) {
		next.Read(at, due, 7, false)
	}
	require.Equal(t, Kept, asFallback(t, commitExactly(t, next, log, 1<<16)).Hold.Fate(3, due), "after a restart")
}
