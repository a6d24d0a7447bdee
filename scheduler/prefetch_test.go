package scheduler

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Regression test: with most of the budget free, a prefetch took nearly all of it. Its records' overhead then did not
// fit, so the latest ones were evicted again and were late.
func TestPrefetchedPayloadsAreNotEvicted(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = 4 * small
		w.topic.recall.wait = 20 * time.Millisecond // 0.6 s for a pass over the log
		w.start()
		w.scatter(15_000, 2*time.Second, 62*time.Second)
		w.after(time.Second)
		require.Greater(t, w.status().Far, 5000)
		w.after(70 * time.Second)
		w.once(15_000)
		for offset, ms := range w.lateness() {
			require.Zero(t, ms, "offset %d is late", offset)
		}
	})
}

// Regression test: evicted records are scattered in the log, so a pass for them takes long. The next prefetch had to
// wait for that pass, but was not started earlier to allow for it.
func TestSlowRefetchForOneTargetDoesNotMakeAnotherLate(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = 8 * small
		w.out.refuse["parked"] = true
		r := rand.New(rand.NewPCG(5, 1))
		for range 20_000 {
			w.topic.add("parked", time.Second+time.Duration(r.IntN(4000))*time.Millisecond)
		}
		for i := range 12_000 {
			w.topic.add("well", 10*time.Second+time.Duration(i)*10*time.Millisecond)
		}
		w.topic.recall.wait = 300 * time.Millisecond // 12 s for a pass over the evicted records
		w.start()
		w.after(40 * time.Second)
		w.out.set(func() { clear(w.out.refuse) })
		w.after(30 * time.Minute)
		w.once(32_000)
		for _, s := range w.out.all() {
			if s.target == "well" {
				require.Equal(t, s.due, s.at.UnixMilli(), "offset %d waits for another target's shelf", s.offset)
			}
		}
	})
}
