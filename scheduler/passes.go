package scheduler

import (
	"sync/atomic"
	"time"

	"delay-scheduler/scheduler/internal/pendingstore"
)

// passCountsFor is how long a payload refetch counts against the limit on concurrent refetches. After that it no longer counts, so
// that refetches from a hung broker do not block those of other partitions.
const passCountsFor = 250 * time.Millisecond

// passLimits limits, across all partitions, how many payload refetches (passes) run at once and how much fetched data they buffer.
type passLimits struct {
	// running counts the payload refetches under way. If all partitions refetched at once, each would have memory for only a few
	// records, but would still fetch whole batches.
	running    atomic.Int64
	maxRunning int64
	// large is the size of the large payloads that those refetches are reading. Main and priority passes share it.
	large *atomic.Int64
	// unfinished also counts the refetches that are older than passCountsFor.
	unfinished atomic.Int64
	// kept is the size in bytes of the fetched batches whose payloads do not fit in the memory budget yet.
	kept    atomic.Int64
	maxKept int64
}

func newPassLimits(budget int64, large *atomic.Int64) *passLimits {
	return &passLimits{maxRunning: max(budget/(2<<20), 16), maxKept: max(budget/16, 4<<20), large: large}
}

// mayStart reports whether a store may begin a pass. Large payloads must fit together: one that does not is fetched in vain.
func (l *passLimits) mayStart(store *pendingstore.Store) bool {
	if l.running.Load() >= l.maxRunning {
		return false
	}
	bytes, room := store.AwaitedLarge()
	others := l.large.Load()
	return bytes == 0 || others == 0 || others+bytes <= room
}

// keep adds the size of a refetched batch whose payloads do not fit in the memory budget yet, and reports whether the batch may
// stay buffered. A batch of any size may stay if it is the only one.
func (l *passLimits) keep(bytes int64) bool {
	all := l.kept.Add(bytes)
	return all <= l.maxKept || all == bytes
}
