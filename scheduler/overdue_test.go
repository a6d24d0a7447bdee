package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Regression test: with a large overdue backlog, refetch passes for overdue records ran back to back. Prefetching never
// resumed, so the partition stayed late although memory was free.
func TestOverdueBacklogIsRefetchedInFewPasses(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 20_000
		w.limit = 1 << 20
		w.scatter(n, 5*time.Second, 6*time.Second)
		w.topic.recall.wait = 100 * time.Millisecond // 4 s for a pass over the log
		w.start()
		w.after(time.Second)
		far := w.status().Far
		require.Greater(t, far, n/4)
		w.after(90 * time.Second)
		w.once(n)
		room := n - far
		require.LessOrEqual(t, len(w.topic.recalls()), 2+2*far/room, "of %d records without payload, with room for %d", far, room)
	})
}

// Regression test: late records are sent in log order, so a commit lists them one by one. When that outgrew the
// metadata, the partition sent ever smaller batches and fell from 20,000 records a second to 40.
func TestOverdueBacklogDoesNotOverflowCommit(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 300_000
		w.limit = 22 << 20
		w.scatter(n, 5*time.Second, 15*time.Second)
		w.topic.recall.wait = 20 * time.Millisecond // 6 s for a pass over the log
		w.start()
		w.after(time.Second)
		require.Greater(t, w.status().Far, n/4)
		for range 300 {
			w.after(100 * time.Millisecond)
			st := w.status()
			require.LessOrEqual(t, st.AwaitingPayload, 2048)
		}
		w.after(30 * time.Second)
		w.once(n)
	})
}
