package maxprocs

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlySmallHeapsGetMoreHeadroom(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 1 << 20: 400, 16 << 20: 300, 48 << 20: 100, 1 << 40: 100} {
		require.Equal(t, want, gcPercentFor(live), "%d bytes", live)
	}
}

func TestGCPercentIsRaisedAndRestoredUnlessGOGCIsSet(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	for env, want := range map[string][2]int{"": {maxGCPercent, defaultGCPercent}, "50": {50, 50}} {
		t.Setenv("GOGC", env)
		limit()
		limited := debug.SetGCPercent(50)
		restore()
		require.Equal(t, want, [2]int{limited, debug.SetGCPercent(50)}, "GOGC=%s", env)
	}
}

func TestOnlyTheNextCollectionIsPostponed(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(defaultGCPercent))
	runtime.GC()
	postponeGC()
	require.InEpsilon(t, gcHeadroom, readMetric("/gc/heap/goal:bytes"), 0.25)
	runtime.GC()
	require.Eventually(t, func() bool { return readMetric("/gc/gogc:percent") == defaultGCPercent }, time.Minute, time.Millisecond)
}
