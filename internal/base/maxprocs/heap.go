package maxprocs

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

const (
	// leastLimit leaves room for the garbage of a replay's full batch, and keeps it near 180 MiB resident. A small heap stays
	// below the limit anyway.
	leastLimit = 120 << 20
	// runtimeMemory is what counts against the limit besides the heap: stacks, the runtime's tables and partly used spans.
	runtimeMemory = 16 << 20
)

// limitFor returns a memory limit that lets a live heap of this size grow by a quarter. Go's default lets it double.
func limitFor(live uint64) int64 { return max(leastLimit, int64(live+live/4)+runtimeMemory) }

// FollowHeap sets the runtime's soft memory limit a little above the live heap, again after each collection, until stop is called.
// It is for a command, which cannot know its need in advance: under a fixed limit, a larger job would collect all the time.
// It does nothing if the variable GOMEMLIMIT is set.
func FollowHeap() (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	f := &heapFollower{}
	f.adjust()
	return f.stop
}

type heapFollower struct {
	mu      sync.Mutex // guards stopped and the runtime's limit
	stopped bool
}

func (f *heapFollower) adjust() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return
	}
	debug.SetMemoryLimit(limitFor(liveHeap()))
	runtime.AddCleanup(new(*byte), (*heapFollower).adjust, f) // The next collection frees this object, as in postponeGC.
}

func (f *heapFollower) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	debug.SetMemoryLimit(math.MaxInt64)
}
