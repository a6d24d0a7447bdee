package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// addSkewedLoad writes n records for the target "well" and ten times as many for the parked targets. They fall due over
// a period that starts in 5 s.
func (w *harness) addSkewedLoad(n, parked int, over time.Duration) {
	r := rand.New(rand.NewPCG(5, 1))
	for i := range 11 * n {
		target := "well"
		if i%11 != 0 {
			target = fmt.Sprint("parked-", r.IntN(parked))
			w.out.refuse[target] = true
		}
		w.topic.add(target, 5*time.Second+time.Duration(r.Int64N(over.Milliseconds()))*time.Millisecond)
	}
}

// Regression test: payloads for failing targets used almost all memory, so that those of healthy targets could not be
// refetched in time.
func TestFailingTargetsDoNotDelayRefetch(t *testing.T) {
	slow(t)
	for _, parked := range []int{1, 20} {
		t.Run(fmt.Sprint(parked), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.limit = 4 * small
				w.addSkewedLoad(2000, parked, 20*time.Second)
				w.topic.recall.wait = 20 * time.Millisecond // 1 s for a pass over the log
				w.start()
				w.after(time.Second)
				require.Greater(t, w.status().Far, 10_000)
				w.after(30 * time.Second)
				late := w.lateness()
				require.Equal(t, 2000, len(late))
				for offset, ms := range late {
					require.LessOrEqual(t, ms, int64(10), "offset %d is late because another target fails", offset)
				}
				w.out.set(func() { clear(w.out.refuse) })
				w.after(2 * time.Minute)
				w.once(22_000)
			})
		})
	}
}

// If due records for failing targets filled a small budget, payloads would be refetched one at a time, for healthy targets too.
func TestFailingTargetLeavesMemoryForOtherTargets(t *testing.T) {
	slow(t)
	withEachOrder(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.addSkewedLoad(2000, 20, 20*time.Second)
		w.topic.recall.wait = 20 * time.Millisecond // 1 s for a pass over the log
		w.out.ack = 50 * time.Millisecond
		w.start()
		w.after(30 * time.Second)
		late := w.lateness()
		require.Equal(t, 2000, len(late))
		for offset, ms := range late {
			require.Less(t, ms, int64(3000), "offset %d", offset)
		}
		w.out.set(func() { clear(w.out.refuse) })
		w.after(2 * time.Minute)
		w.once(22_000)
	})
}

// Regression test: records that fell due behind an evicted queue used the memory needed to refetch that queue, which
// blocked all targets.
func TestNewlyDueRecordsDoNotStarvePayloadRefetch(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.out.refuse["parked"] = true
		w.out.ack = 100 * time.Millisecond
		w.topic.recall.wait = 50 * time.Millisecond // 1 s for a pass over the log
		for range 6000 {
			w.topic.add("parked", time.Second)
		}
		r := rand.New(rand.NewPCG(5, 1))
		for i := range 14_000 {
			w.topic.add([]string{"parked", "well"}[i%7/6], 10*time.Second+time.Duration(r.IntN(20_000))*time.Millisecond)
		}
		w.start()
		w.after(8 * time.Second)
		w.out.set(func() { w.out.refuse["parked"] = false })
		for range 30 {
			w.topic.add("parked", time.Second)
			w.after(time.Second)
		}
		w.after(2 * time.Minute)
		w.once(20_030)
	})
}

// Regression test: refetches are bounded, and the first target to recover used the whole allowance until its evicted
// queue was empty.
func TestRecoveredTargetsGetEqualShareOfRefetchCapacity(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.addSkewedLoad(2000, 2, time.Second)
		w.topic.recall.wait = 10 * time.Millisecond
		w.start()
		w.after(10 * time.Second)
		w.out.set(func() { clear(w.out.refuse) })
		left := map[string]int{}
		for left["parked-0"]+left["parked-1"] < 8000 {
			w.after(100 * time.Millisecond)
			clear(left)
			for _, s := range w.out.all() {
				left[s.target]++
			}
		}
		require.InDelta(t, left["parked-0"], left["parked-1"], 1000)
		w.after(2 * time.Minute)
		w.once(22_000)
	})
}

// Regression test: payloads for a failing target are not prefetched. When it recovered, its late records filled the
// refetch limit, and no other target's records were sent until they were refetched.
func TestRecoveredTargetDoesNotDelayOthers(t *testing.T) {
	slow(t)
	for _, soon := range []int{6000, 9000, 12_000} {
		t.Run(fmt.Sprint(soon), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.limit = 3 * small
				w.out.refuse["parked"] = true
				w.topic.recall.wait = 50 * time.Millisecond // 1 s for a pass over the log
				for range 3000 {
					w.topic.add("parked", time.Second)
				}
				r := rand.New(rand.NewPCG(5, 1))
				for range soon {
					w.topic.add("parked", 9*time.Second+time.Duration(r.IntN(4000))*time.Millisecond)
				}
				w.start()
				w.after(8500 * time.Millisecond)
				w.out.set(func() { clear(w.out.refuse) })
				w.after(4 * time.Second)
				for range 300 {
					w.topic.add("well", time.Second)
					w.after(100 * time.Millisecond)
				}
				w.after(time.Minute)
				w.once(3300 + soon)
				for _, s := range w.out.all() {
					if s.target == "well" {
						require.LessOrEqual(t, s.at.UnixMilli()-s.due, int64(10), "late for what waited for another target")
					}
				}
			})
		})
	}
}

// One refetched record at a time may exceed the memory budget. A record of a failing target must not keep that right, or no other
// target's payload could be refetched.
func TestHealthyTargetGetsRecordsWhenMemoryIsFull(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.out.refuse["failing"] = true
		w.start()
		for _, to := range []string{"failing", "a"} {
			for range 100 {
				w.topic.add(to, time.Minute)
			}
		}
		w.after(time.Second)
		for range 20 { // other partitions, which take the whole budget
			other := w.s.parts.Budget.Open()
			other.Force(w.limit / 20)
			defer other.Close()
		}
		for range 50 {
			w.s.parts.Budget.Ask(0)
			w.after(time.Second)
		}
		require.Equal(t, 200, w.status().Far)
		w.after(time.Hour)
		require.Equal(t, 100, len(w.out.all()))
	})
}
