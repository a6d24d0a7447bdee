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
	// leastGarbage is how much a service's heap may always grow between two collections. The smallest container has that to spare.
	leastGarbage = 8 << 20
)

// FollowHeap sets the runtime's soft memory limit so that the live heap can grow by a quarter, until stop is called.
// It is for a command, which cannot know its need in advance: under a fixed limit, a larger job would collect all the time.
// It does nothing if the variable GOMEMLIMIT is set.
func FollowHeap() (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	follower.follow(func(live int64) int64 { return max(leastLimit, live+live/4+runtimeMemory) })
	return func() { follower.follow(nil) }
}

// LimitHeap sets the runtime's soft memory limit for a service. The limit gives way while the live heap fills it: collecting all
// the time would free nothing, and slow down the work that does.
func LimitHeap(limit int64) {
	follower.follow(func(live int64) int64 { return max(limit, live+leastGarbage+runtimeMemory) })
}

// follower owns the runtime's limit, of which a process has only one.
var follower heapFollower

// heapFollower sets the limit again after each collection.
type heapFollower struct {
	mu       sync.Mutex             // guards the rest, and the runtime's limit
	limitFor func(live int64) int64 // nil: no limit
	waiting  bool                   // for the next collection
}

func (f *heapFollower) follow(limitFor func(live int64) int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limitFor = limitFor
	if limitFor == nil {
		debug.SetMemoryLimit(math.MaxInt64)
	}
	f.adjust()
}

func (f *heapFollower) collected() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = false
	f.adjust()
}

func (f *heapFollower) adjust() {
	if f.limitFor == nil {
		return
	}
	debug.SetMemoryLimit(f.limitFor(int64(liveHeap())))
	if !f.waiting {
		f.waiting = true
		runtime.AddCleanup(new(*byte), (*heapFollower).collected, f) // The next collection frees this object, as in postponeGC.
	}
}
