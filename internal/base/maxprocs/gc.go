package maxprocs

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// gcHeadroom is how much a small heap may grow between two collections. The runtime's memory limit still applies.
	gcHeadroom       = 48 << 20
	defaultGCPercent = 100
	// maxGCPercent is needed because the runtime also scales its minimum heap size by GOGC.
	maxGCPercent = 400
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

// liveHeap returns the bytes that the last collection found in use.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
