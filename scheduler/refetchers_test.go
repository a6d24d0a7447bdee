package scheduler

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	tiedTimers   = 20
	burstRecords = 240
)

// blockMainPass starts a burst of four budgets, which its target "a" needs 12 s for. It returns 100 ms before the timers for "b" are
// due. They have the first offsets, and have lost their payloads.
func (w *harness) blockMainPass() {
	w.limit = small
	w.out.capacity = 10
	w.out.slow["a"] = 500 * time.Millisecond
	w.start()
	w.after(3 * time.Second)
	for i := range tiedTimers {
		w.topic.addNamed(strconv.Itoa(i), "b", 3*time.Second)
	}
	for range burstRecords {
		w.topic.putLarge(4000, delayHeaders("a", time.Second)...)
	}
	w.after(2900 * time.Millisecond)
	require.True(w.t, w.s.ask(w.s.all()[0], func(p *partition) bool { return p.refetchers.main.blocked }))
}

// withBothPasses runs a test while the main pass waits for memory, and the priority pass for its first batch.
func withBothPasses(t *testing.T, f func(t *testing.T, w *harness)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		w.blockMainPass()
		w.topic.set(func(f *recallFaults) { f.wait = 100 * time.Millisecond })
		w.after(150 * time.Millisecond)
		require.True(t, w.s.ask(w.s.all()[0], func(p *partition) bool { return p.refetchers.priority.reading() }))
		f(t, w)
		w.requireTiesInOrder()
		require.Zero(t, w.s.loans.Bytes())
		require.Zero(t, w.s.priorityPasses.unfinished.Load())
	})
}

func TestTimersOvertakeBlockedPass(t *testing.T) {
	withBothPasses(t, func(t *testing.T, w *harness) {
		w.after(400 * time.Millisecond)
		require.Len(t, w.sentTo("b"), tiedTimers)
		w.after(time.Minute)
		w.once(tiedTimers + burstRecords)
	})
}

func TestCancelDuringBothPasses(t *testing.T) {
	withBothPasses(t, func(t *testing.T, w *harness) {
		w.topic.cancel("0")
		w.after(400 * time.Millisecond)
		require.Len(t, w.sentTo("b"), tiedTimers-1)
		w.after(time.Minute)
		w.once(tiedTimers + burstRecords - 1)
		require.NotContains(t, w.sentTo("b"), int64(0))
	})
}

func TestDeletionDuringBothPasses(t *testing.T) {
	withBothPasses(t, func(t *testing.T, w *harness) {
		w.topic.cut(2)
		w.topic.compact(5)
		w.after(time.Second)
		require.Len(t, w.sentTo("b"), tiedTimers-3)
		w.after(time.Minute)
		w.once(tiedTimers + burstRecords - 3)
		require.EqualValues(t, 3, w.status().Gone)
	})
}

func TestTruncationDuringBothPasses(t *testing.T) {
	withBothPasses(t, func(t *testing.T, w *harness) {
		const kept = 200
		w.topic.truncate(kept)
		w.topic.add("c", time.Second)
		w.after(time.Minute)
		w.once(kept + 1)
		require.Equal(t, []int64{kept}, w.sentTo("c"))
	})
}

func TestRebalanceDuringBothPasses(t *testing.T) {
	for name, keeps := range map[string]bool{"kept": true, "moved": false} {
		t.Run(name, func(t *testing.T) {
			withBothPasses(t, func(_ *testing.T, w *harness) {
				w.rebalanceGroup(5*time.Second, keeps)
				if !keeps {
					w.regain()
				}
				w.after(time.Minute)
				w.once(tiedTimers + burstRecords)
			})
		})
	}
}

func TestPriorityPassReportsItsError(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.blockMainPass()
		w.topic.set(func(f *recallFaults) { f.err, f.stuck = errors.New("no leader"), true })
		w.after(2 * time.Second)
		require.Contains(t, w.degradedDetail(DegradedPayload), "no leader")
		w.topic.set(func(f *recallFaults) { f.err, f.stuck = nil, false })
		w.after(time.Second)
		require.Len(t, w.sentTo("b"), tiedTimers)
		require.NotContains(t, w.degradedDetail(DegradedPayload), "no leader")
	})
}

func TestPriorityPassReadsTheCache(t *testing.T) {
	withCachedBacklog(t, func(t *testing.T, w *harness, _ *fakeLimiter) {
		timer := w.topic.add("b", 5*time.Second)
		w.scatter(cachedRecords/2, 11*time.Second, 71*time.Second)
		w.out.set(func() { w.out.capacity, w.out.slow["burst"] = 10, 500*time.Millisecond })
		for range burstRecords {
			w.topic.putLarge(4000, delayHeaders("burst", time.Second)...)
		}
		w.after(4 * time.Second)
		w.topic.set(func(f *recallFaults) { f.stuck = true })
		w.after(1100 * time.Millisecond)
		require.Equal(t, []int64{timer}, w.sentTo("b"))
		require.True(t, w.s.ask(w.s.all()[0], func(p *partition) bool { return p.refetchers.priority.restored == 1 }))
	})
}

func TestCleanRestartRepeatsNoOvertakingRecord(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const each = 6000
		w.limit = 4 << 20
		w.out.capacity = 100
		w.out.slow["a"] = 500 * time.Millisecond
		w.start()
		for i := range each {
			w.topic.putLarge(4000, delayHeaders("a", time.Second)...)
			w.topic.add("b", 2*time.Second+time.Duration(i*7919%10_000)*time.Millisecond)
		}
		w.after(12500 * time.Millisecond)
		require.Len(t, w.sentTo("b"), each)
		w.restart(false)
		w.after(time.Minute)
		w.once(2 * each)
	})
}

func TestDuePayloadsMakeWayForTheIndex(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.blockMainPass()
		w.scatter(8000, time.Hour, 2*time.Hour)
		timer := w.topic.add("c", 0)
		w.after(50 * time.Millisecond)
		require.Equal(t, []int64{timer}, w.sentTo("c"))
		require.Zero(t, w.count(w.s.metrics.stalls))
		require.Less(t, w.s.parts.Budget.Used(), w.limit*5/4)
	})
}

func TestLargeRecordsInManyPartitionsAreRefetchedOnce(t *testing.T) {
	slow(t)
	c := costCase{size: 900_000, budgets: 3, cause: "burst", order: "log", partitions: 80, roundTripMs: 30, target: "fast"}
	require.Less(t, c.measure(t).again, 1.0, "a fifth of them is in memory")
}

// A lone lane has little due if it has few records. It gets a priority pass only while it cannot have a main pass.
func TestLoneLaneHasOnePassAtATime(t *testing.T) {
	for _, mainMayStart := range []bool{true, false} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.limit = small
			w.start()
			w.after(3 * time.Second)
			w.topic.set(func(f *recallFaults) { f.wait = 500 * time.Millisecond })
			if !mainMayStart {
				w.s.passes.running.Add(w.s.passes.maxRunning)
			}
			w.s.ask(w.s.all()[0], func(p *partition) bool {
				p.intake.rebuild.done = false
				p.intake.rebuild.load.bytes.Add(2 * w.limit) // The next payload is not kept.
				p.intake.rebuild.keepUntil = 0
				return true
			})
			w.topic.add("a", 0)
			w.after(100 * time.Millisecond)
			require.Len(t, w.topic.recalls(), 1)
			if !mainMayStart {
				w.s.passes.running.Add(-w.s.passes.maxRunning)
			}
			w.after(time.Minute)
			w.once(1)
			require.Len(t, w.topic.recalls(), 1)
		})
	}
}
