package scheduler

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

var orderSeeds = flag.Uint64("order-seeds", 12, "random runs of the equal-due order test")

// requireEqualDueOrder checks that records with the same key and due time were sent in offset order.
func (w *harness) requireEqualDueOrder() {
	w.t.Helper()
	type group struct {
		key string
		due int64
	}
	last := map[group]int64{}
	for _, s := range w.out.all() {
		g := group{string(w.topic.key(s.offset)), s.due}
		if s.offset < last[g] {
			w.t.Fatalf("%+v: offset %d was sent after %d", g, s.offset, last[g])
		}
		last[g] = s.offset
	}
}

func TestRefetchKeepsOrderWithFailingPartition(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.keys, w.limit = 40, small
		w.isolate(delay.Part{Index: 0, Of: 2})
		due := time.Now().Add(5 * time.Second).UnixMilli()
		const n = 10_000
		for range n {
			w.topic.addDue("a", due)
		}
		w.start()
		w.after(time.Minute)
		w.isolate()
		w.after(time.Minute)
		w.once(n)
		w.requireEqualDueOrder()
	})
}

func TestEqualDueTimesKeepOrderUnderFailures(t *testing.T) {
	t.Parallel()
	seeds := *orderSeeds
	if testing.Short() {
		seeds = 3
	}
	for seed := range testseed.Range(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 2))
				w.drawThresholds(seed)
				w.topic.keys, w.limit, w.out.ordered = 10, small<<r.IntN(3), true
				w.topic.recall.wait = time.Duration(r.IntN(100)) * time.Millisecond
				w.out.ack = time.Duration(1+r.IntN(1500)) * time.Millisecond
				begin, instants := time.Now().Add(5*time.Second), 1+r.IntN(10)
				write := func(n int) {
					for range n {
						due := begin.Add(time.Duration(r.IntN(instants)) * 500 * time.Millisecond)
						w.topic.addOld("a", time.Since(due)+time.Hour, time.Hour)
					}
				}
				write(5000)
				w.start()
				for range 25 {
					var parts []delay.Part
					for i := range int32(3) {
						if r.IntN(2) == 0 {
							parts = append(parts, delay.Part{Index: i, Of: 3})
						}
					}
					w.isolate(parts...)
					w.out.set(func() { w.out.refuse["a"], w.out.bounce["a"] = r.IntN(4) == 0, r.IntN(2)*r.IntN(4) })
					w.after(time.Duration(r.IntN(3000)) * time.Millisecond)
					write(200)
				}
				w.isolate()
				w.out.set(func() { w.out.refuse["a"] = false })
				w.after(10 * time.Minute)
				w.once(10_000)
				w.requireEqualDueOrder()
				committed, _, _ := w.group.committed()
				require.EqualValues(t, 10_000, committed)
			})
		})
	}
}
