package scheduler

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Where most of the budget was free, a window took all of it but a little. What is allocated
// around its records found no room then, and the farthest of them were given up again while
// they were read: those of one second were late each time.
func TestAWindowThatIsDrawnIntoFreeMemoryIsNotGivenUpAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, w *workbench) {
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

// What is on a shelf lies scattered, so a pass for it takes long. A window was not begun
// earlier for that, and had to wait until the pass was over.
func TestWindowIsBegunInTimeAlsoWhileAShelfIsReadBack(t *testing.T) {
	inBubble(t, func(t *testing.T, w *workbench) {
		w.limit = 8 * small
		w.out.refuse["parked"] = true
		r := rand.New(rand.NewPCG(5, 1))
		for range 20_000 {
			w.topic.add("parked", time.Second+time.Duration(r.IntN(4000))*time.Millisecond)
		}
		for i := range 12_000 {
			w.topic.add("well", 10*time.Second+time.Duration(i)*10*time.Millisecond)
		}
		w.topic.recall.wait = 300 * time.Millisecond // 12 s for a pass over the shelf's part of the log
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
