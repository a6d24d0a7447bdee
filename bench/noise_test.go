package main

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestComparisonFailsOnSlowdownButNotOnNoise(t *testing.T) {
	// misses simulates 1,000 comparisons of two builds, with six runs each, and counts those that report a regression.
	misses := func(g goal, factor, spread float64) (n int) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 1000 {
			var f figure
			for range 6 {
				f.Runs, f.Baseline = append(f.Runs, factor*math.Exp(spread*r.NormFloat64())), append(f.Baseline, math.Exp(spread*r.NormFloat64()))
			}
			if !*withinNoise(g, "", seconds, f.Runs, f.Baseline).Held {
				n++
			}
		}
		return n
	}
	require.Less(t, misses(goal{}, 1, 0.12), 25, "equal builds")
	require.Less(t, misses(goal{atLeast: true}, 1, 0.12), 25, "equal builds")
	require.Zero(t, misses(goal{}, 0.7, 0.12))
	require.Greater(t, misses(goal{}, 1.12, 0.02), 975, "a small regression on a quiet machine")
	require.Greater(t, misses(goal{atLeast: true}, 0.5, 0.4), 950, "noise excuses no large regression")
}

func TestOldAndNewSchedulerBinariesTakeTurnsRunningFirst(t *testing.T) {
	var order []string
	before, now := inPairs(builds{{o: options{runs: 2, bin: "old"}}, {o: options{bin: "new"}}}, func(b *bench, _ string) string {
		order = append(order, b.o.bin)
		return b.o.bin
	})
	require.Equal(t, [][]string{{"old", "new", "new", "old"}, {"old", "old"}, {"new", "new"}}, [][]string{order, before, now})
}

func TestGeneratedLoadInterleavesShortAndLongDelays(t *testing.T) {
	next, soon := mixedDues(300, 700, time.Minute), time.Now().Add(farAhead/2).UnixMilli()
	var far []int
	for i := range 1000 {
		if next(i).UnixMilli() > soon {
			far = append(far, i)
		}
	}
	require.Len(t, far, 300)
	require.Greater(t, slices.Max(far)-slices.Min(far), 500)
}
