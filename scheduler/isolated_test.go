package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

var noLeader = delay.Part{Index: 3, Of: 12}

// isFor says whether the record at an offset is for a partition.
func (w *harness) isFor(part delay.Part, offset int64) bool {
	hash := delay.KeyHash(w.topic.key(offset))
	return hash >= 0 && hash%part.Of == part.Index
}

// isolate makes the given partitions of the target a fail, and all others healthy.
func (w *harness) isolate(parts ...delay.Part) {
	w.out.set(func() { w.out.isolated = map[string][]delay.Part{"a": parts} })
}

// requireDueOrder checks that the records of each key were sent in due order.
func (w *harness) requireDueOrder() {
	w.t.Helper()
	last := map[string]sent{}
	for _, s := range w.out.all() {
		key := string(w.topic.key(s.offset))
		before, ok := last[key]
		inOrder := before.due < s.due || before.due == s.due && before.offset < s.offset
		require.True(w.t, !ok || inOrder, "%+v left after %+v", s, before)
		last[key] = s
	}
}

func TestFailingPartitionDoesNotBlockOthers(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.keys = 100
		w.out.arrive = func(_ string, e bucket.Entry) {
			require.False(t, len(w.out.isolated["a"]) > 0 && w.isFor(noLeader, e.Offset))
		}
		w.start()
		for i := range 1500 {
			if i == 300 {
				w.isolate(noLeader)
			}
			w.topic.add("a", time.Second)
			w.after(40 * time.Millisecond)
		}
		w.after(2 * time.Second)
		left := map[int64]bool{}
		for _, s := range w.out.all() {
			require.LessOrEqual(t, s.at.UnixMilli()-s.due, int64(50))
			left[s.offset] = true
		}
		for o := range int64(1500) {
			require.True(t, left[o] || w.isFor(noLeader, o), o)
		}
		w.isolate()
		w.after(3 * time.Second)
		require.Equal(t, 1500, len(w.out.all()))
		w.requireDueOrder()
		o, _, _ := w.group.committed()
		require.EqualValues(t, 1500, o)
	})
}

func TestCrashWhileTargetPartitionFailsCausesNoDuplicates(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.keys = 1000
		w.isolate(noLeader)
		for range 60_000 { // 5000 of them wait, more than a commit could list
			w.topic.add("a", time.Second)
		}
		w.start()
		w.after(5 * time.Second)
		sent := len(w.out.all())
		require.Greater(t, sent, 50_000)
		for range 3 {
			w.crash()
			w.start()
			w.after(5 * time.Second)
			require.Equal(t, sent, len(w.out.all()), "some were sent again")
		}
		w.isolate()
		w.after(5 * time.Second)
		require.Equal(t, 60_000, len(w.out.all()))
		w.requireDueOrder()
	})
}

// A target may return a record after later ones were moved to the isolated partition's lane, and the partition may
// recover at the same moment.
func TestResendKeepsDueOrderIfTargetPartitionBrieflyFails(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.keys, w.out.slow["a"], w.out.bounce["a"] = 100, 100*time.Millisecond, 1
		w.start()
		begin := time.Now()
		for offset, found := int64(0), 0; found < 2; offset++ {
			due := begin.Add(time.Second + time.Duration(found)*50*time.Millisecond).UnixMilli()
			if w.isFor(noLeader, offset) {
				w.topic.addDue("a", due)
				found++
			} else {
				w.topic.addDue("b", due)
			}
		}
		w.after(1010 * time.Millisecond)
		w.isolate(noLeader)
		w.after(90*time.Millisecond - time.Microsecond)
		w.isolate()
		w.after(5 * time.Second)
		var left []int64
		for _, s := range w.out.all() {
			if s.target == "a" {
				left = append(left, s.due-begin.UnixMilli())
			}
		}
		require.Equal(t, []int64{1000, 1050}, left)
	})
}

func TestPayloadsForFailingPartitionAreEvictedFirst(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit, w.topic.keys = 1<<20, 1000
		var parts []delay.Part
		for i := range int32(11) {
			parts = append(parts, delay.Part{Index: i, Of: 12})
		}
		w.isolate(parts...)
		for range 20_000 {
			w.topic.add("a", time.Second)
		}
		w.start()
		w.after(10 * time.Second)
		before := len(w.out.all())
		w.scatter(2000, 3*time.Second, 8*time.Second)
		w.after(10 * time.Second)
		require.Greater(t, len(w.out.all()), before+100)
		for _, s := range w.out.all()[before:] {
			require.Equal(t, s.due, s.at.UnixMilli(), "offset %d is late because another partition fails", s.offset)
		}
		require.LessOrEqual(t, w.s.parts.Budget.Used(), w.limit)
		w.isolate()
		w.after(time.Minute)
		w.once(22_000)
	})
}

// Partitions fail and recover, the target returns records, and the waiting payloads do not fit in memory.
func TestDueOrderIsKeptAsTargetPartitionsFailAndRecover(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				rng := rand.New(rand.NewPCG(seed, 1))
				w.drawThresholds(seed)
				w.out.ordered = true
				w.topic.keys, w.limit = 40, 400_000
				w.start()
				const n = 20_000
				for range n / 100 {
					for range 100 {
						w.topic.add("a", time.Duration(1000+rng.IntN(2)*500)*time.Millisecond)
					}
					var parts []delay.Part
					for i := range int32(5) {
						if rng.IntN(4) == 0 {
							parts = append(parts, delay.Part{Index: i, Of: 5})
						}
					}
					w.isolate(parts...)
					w.out.set(func() { w.out.bounce["a"] = rng.IntN(2) })
					w.after(time.Duration(rng.IntN(1500)) * time.Millisecond)
				}
				w.isolate()
				w.after(time.Minute)
				require.Equal(t, n, len(w.out.all()))
				w.requireDueOrder()
				w.noneEarly()
				o, _, _ := w.group.committed()
				require.EqualValues(t, n, o)
			})
		})
	}
}
