package maxprocs

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func memoryLimit() int64 { return debug.SetMemoryLimit(-1) }

func TestMemoryLimitRisesAndFallsWithTheLiveHeap(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	afterCollection := func(holds func() bool) func() bool {
		return func() bool {
			runtime.GC()
			return holds()
		}
	}
	runtime.GC()
	stop := FollowHeap()
	defer stop()
	require.EqualValues(t, leastLimit, memoryLimit())

	live := make([]byte, 2*leastLimit)
	require.Eventually(t, afterCollection(func() bool { return memoryLimit() > 2*leastLimit }), time.Minute, time.Millisecond)
	require.Less(t, memoryLimit(), int64(3*leastLimit))
	runtime.KeepAlive(live)
	require.Eventually(t, afterCollection(func() bool { return memoryLimit() == leastLimit }), time.Minute, time.Millisecond)

	stop()
	require.Never(t, afterCollection(func() bool { return memoryLimit() != math.MaxInt64 }), 20*time.Millisecond, time.Millisecond)
}

func TestGOMEMLIMITOverridesTheMemoryLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "1GiB")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))

	stop := FollowHeap()
	require.EqualValues(t, 1<<30, memoryLimit())
	stop()
	require.EqualValues(t, 1<<30, memoryLimit())
}
