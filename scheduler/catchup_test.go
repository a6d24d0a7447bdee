package scheduler

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Regression test: a rate-limited lane asked for more payloads than fit, and each one that arrived evicted the others.
func TestRateLimitedBacklogIsRefetchedOnce(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const records, rate = 6000, 500
		w.limit = 2 << 20
		w.limits().set("a", Limit{Rate: rate})
		w.topic.recall.wait = 2 * time.Millisecond
		r := rand.New(rand.NewPCG(5, 1))
		for i := range records {
			w.topic.add("a", time.Second+time.Duration(r.IntN(100))*time.Millisecond)
			w.topic.records[i].Value = make([]byte, 4000)
		}
		w.start()
		w.after(time.Second + 11*records/rate*time.Second/10)
		require.Less(t, w.status().ReadBack, int64(records*5/4))
		w.once(records)
		require.True(t, slices.IsSortedFunc(w.out.all(), func(a, b sent) int { return int(a.due - b.due) }))
	})
}
