package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// requireTiesInOrder checks that records with the same target and due time were sent in offset order.
func (w *harness) requireTiesInOrder() {
	w.t.Helper()
	last := map[string]int64{}
	for _, s := range w.out.all() {
		at := fmt.Sprint(s.target, s.due)
		if before, ok := last[at]; ok {
			require.Less(w.t, before, s.offset, "for %s, due %d", s.target, s.due)
		}
		last[at] = s.offset
	}
}

func TestEqualDueTimesKeepOrderIfTargetFails(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 1))
				w.drawThresholds(seed)
				w.limit = small << r.IntN(4)
				w.topic.recall.wait = time.Duration(r.IntN(100)) * time.Millisecond
				w.out.ack = time.Duration(r.IntN(500)) * time.Millisecond
				begin, instants := time.Now().Add(5*time.Second), 1+r.IntN(10)
				write := func(n int) {
					for range n {
						due := begin.Add(time.Duration(r.IntN(instants)) * 500 * time.Millisecond)
						w.topic.addOld([]string{"a", "b"}[r.IntN(4)/3], time.Since(due)+time.Hour, time.Hour)
					}
				}
				write(10_000)
				w.start()
				for range 40 {
					w.out.set(func() { w.out.refuse["a"] = !w.out.refuse["a"] })
					w.after(time.Duration(r.IntN(3000)) * time.Millisecond)
					write(250)
				}
				w.out.set(func() { w.out.refuse["a"] = false })
				w.after(30 * time.Minute)
				w.once(20_000)
				w.requireTiesInOrder()
			})
		})
	}
}
