package setup

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// Small records that are carried take more memory than a small budget plans for. Collecting all the time frees none of it, and
// makes commits and copies late.
func TestHeapAtItsLimitStillHasRoomForGarbage(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	const limit = 64 << 20
	afterCollection := func(holds func() bool) func() bool {
		return func() bool {
			runtime.GC()
			return holds()
		}
	}
	hasRoom := func() bool {
		heap := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}, {Name: "/gc/heap/live:bytes"}}
		metrics.Read(heap)
		return heap[0].Value.Uint64() >= heap[1].Value.Uint64()+4<<20
	}
	runtime.GC()
	LimitMemory(outsideHeap+limit, zap.NewNop())
	defer LimitMemory(1<<50, zap.NewNop())
	require.EqualValues(t, limit, debug.SetMemoryLimit(-1))

	live := make([]byte, limit)
	require.Eventually(t, afterCollection(hasRoom), 10*time.Second, time.Millisecond)
	require.Less(t, debug.SetMemoryLimit(-1), int64(2*limit))
	runtime.KeepAlive(live)
	require.Eventually(t, afterCollection(func() bool { return debug.SetMemoryLimit(-1) == limit }), time.Minute, time.Millisecond)
}
