package scheduler

import (
	"sync/atomic"
	"time"
)

// passCountsFor is how long a refetch pass counts as running, so that those that wait for a hung broker do not stop the others.
const passCountsFor = 250 * time.Millisecond

// passLimits limits the refetch passes of all partitions together.
type passLimits struct {
	// If all partitions refetched at once, each would have memory for a few records, and read whole batches to get them.
	running    atomic.Int64
	maxRunning int64
	// kept is the size of the fetched batches that wait for room in the budget.
	kept    atomic.Int64
	maxKept int64
}

func newPassLimits(budget int64) *passLimits {
	return &passLimits{maxRunning: max(budget/(2<<20), 16), maxKept: max(budget/16, 4<<20)}
}

func (l *passLimits) mayStart() bool { return l.running.Load() < l.maxRunning }

// keep counts a batch that waits for memory, and reports whether it may stay. One batch of any size always may.
func (l *passLimits) keep(bytes int64) bool {
	all := l.kept.Add(bytes)
	return all <= l.maxKept || all == bytes
}
