package offset

import (
	"math"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompletedSetNeedsUnderTwoBitsPerOffset(t *testing.T) {
	skipRaced(t)
	const n = 10_000_000
	before := heap()
	tr := newTracker(0)
	for o := range int64(n) {
		tr.Read(o, 1_000_000, laneA, false)
	}
	require.Less(t, heap()-before, uint64(2*n/8))
	// Only every thousandth offset stays pending, so the tracker replaces its bitsets with short lists.
	tr.lastDue = Key{1_000_000, n}
	for o := range int64(n) {
		if o%1000 != 0 {
			tr.pending.remove(o)
		}
	}
	require.Less(t, heap()-before, uint64(400_000))
	require.Equal(t, int64(n/1000), tr.pending.countFrom(0))
	require.NoError(t, tr.pending.verify())
	// A tracker with very few pending records takes almost no memory.
	sparse := newTracker(0)
	before = heap()
	sparse.Read(0, 1_000_000, laneA, false)
	for o := int64(1); o < 1_000_000; o++ {
		sparse.Read(o<<20, 500, laneA, false)
		finish(sparse, o<<20, 500)
	}
	require.Less(t, heap()-before, uint64(100_000))
	require.Zero(t, sparse.Low())
	runtime.KeepAlive(tr)
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// scatter returns a shuffled due time for each of n offsets, and the offsets sorted by due time.
func scatter(n int64) (due func(o int64) int64, at []int64) {
	due = func(o int64) int64 { return 1_770_000_000_000 + o*7_368_787%n }
	at = make([]int64, n)
	for o := range n {
		at[due(o)-1_770_000_000_000] = o
	}
	return due, at
}

func TestCommitStaysSmallWhenLanesAreStuck(t *testing.T) {
	skipRaced(t)
	const n = 600_000
	scattered, at := scatter(n)
	due := func(o int64) int64 {
		if o == 0 {
			return math.MaxInt64
		}
		return scattered(o)
	}
	lane := func(o int64) uint64 { return []uint64{33, 44, laneA, laneB}[o/3%4] }
	tr := newTracker(0)
	for o := range int64(n) {
		tr.Read(o, due(o), lane(o), false)
	}
	for i, o := range at[1:] {
		tr.Due(o, due(o))
		if l := lane(o); i < n/10 || l == 33 || l == 44 {
			tr.Complete(o, due(o))
		}
	}
	require.Greater(t, tr.exact.open.len(), 200_000)
	first, log := tr, new(memoryLog)
	for _, stop := range []int64{n / 20, n / 2, 100, n, n} {
		e := commitExactly(t, tr, log, 4096)
		require.Less(t, len(e.Metadata), 300)
		next := newTracker(e.Offset)
		next.Restore(load(t, e, log))
		for o := e.Offset; o < stop; o++ {
			if next.Read(o, due(o), lane(o), false) == first.pending.has(o) {
				require.Failf(t, "wrong", "offset %d", o)
			}
		}
		require.NoError(t, next.verify())
		tr = next
	}
	require.Equal(t, first.exact.open.len(), tr.exact.open.len())
}

// One partition of a target hangs, so one record in twelve of its lane is never acknowledged. The fallback cannot list them all.
func TestHangingTargetPartitionRepeatsAndLosesNoRecord(t *testing.T) {
	skipRaced(t)
	const n = 1_000_000
	due, at := scatter(n)
	tr := newTracker(0)
	for o := range int64(n) {
		tr.Read(o, due(o), laneA, false)
	}
	for i, o := range at[:n/2] {
		tr.Due(o, due(o))
		if hangs := i > n/2-60_000 && i%12 == 0 || o == 0; hangs {
			continue
		}
		tr.Complete(o, due(o))
	}
	require.NoError(t, tr.verify())
	log := new(memoryLog)
	e := commitExactly(t, tr, log, 4096)
	require.LessOrEqual(t, len(e.Metadata), 4096)
	hold := asFallback(t, e).Hold
	next := newTracker(e.Offset)
	next.Restore(load(t, e, log))
	for o := e.Offset; o < n; o++ {
		done := next.Read(o, due(o), laneA, false)
		if done == tr.pending.has(o) || done && hold.Fate(o, due(o)) != Kept {
			require.Failf(t, "wrong", "offset %d", o)
		}
	}
}
