package maxprocs

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// gcHeadroom is how much a small heap may grow between two collections. The runtime's memory limit still applies.
	gcHeadroom       = 48 << 20
	defaultGCPercent = 100
	earlyGCPercent   = 60
	// maxGCPercent is needed because the runtime also scales its minimum heap size by GOGC.
	maxGCPercent = 400
	// minHeap is that minimum at the default GOGC.
	minHeap = 4 << 20
)

// gcPercentFor returns the GOGC that lets a live heap of this size grow by gcHeadroom, or by Go's default if that is more.
func gcPercentFor(live uint64) int {
	return int(min(max(100*gcHeadroom/max(live, 1), defaultGCPercent), maxGCPercent))
}

// setGCPercent does nothing if the variable GOGC is set.
func setGCPercent(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

// CollectEarly lets the heap grow by less than Go's default, until stop is called. It is for a command that builds a large result,
// which FollowHeap would scan so often that it doubles the CPU time.
func CollectEarly() (stop func()) {
	setGCPercent(earlyGCPercent)
	return func() { setGCPercent(defaultGCPercent) }
}

// liveHeap returns the bytes that the last collection found in use.
func liveHeap() uint64 { return readMetric("/gc/heap/live:bytes") }

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// postponeGC lets the heap grow to about gcHeadroom before the next collection. Otherwise a new process collects several times
// while it loads the pending records, and the due ones wait.
func postponeGC() {
	setGCPercent(int(max(100*gcHeadroom/max(liveHeap(), minHeap), defaultGCPercent)))
	// The next collection frees this object. It has a pointer, so that the runtime allocates it by itself.
	runtime.AddCleanup(new(*byte), setGCPercent, defaultGCPercent)
}
