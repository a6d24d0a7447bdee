package scheduler

import (
	"cmp"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// priorityAfter is how long a lane with priority waits for the main pass before it gets a pass of its own.
const priorityAfter = 20 * time.Millisecond

// refetchers are a partition's two readers of evicted payloads.
//
// The main pass asks for all of them. It waits for memory, so that one read of the log serves a whole backlog, and can therefore
// be as slow as the slowest target. The priority pass asks again for those of lanes with little due, and never waits.
// Neither asks for a record that the other is about to get. Otherwise the store takes whichever payload comes first,
// and keeps the order.
type refetchers struct {
	main, priority *refetcher

	priorityAt time.Duration // when the next priority pass begins; never: none is needed
}

func newRefetchers(sc *scope, s *Scheduler) refetchers {
	main := refetcher{scope: sc, from: s.parts.Recaller, limits: s.passes, cache: s.openCache(sc), lookups: &s.wg}
	priority := main
	priority.limits = s.priorityPasses
	priority.isPriority = true
	return refetchers{main: &main, priority: &priority, priorityAt: never}
}

// apply is refetcher.apply for both passes.
func (r *refetchers) apply(store *pendingstore.Store) *mismatch {
	first := r.priority.apply(store)
	return cmp.Or(r.main.apply(store), first)
}

// plan begins the passes that are due, if any may.
func (r *refetchers) plan(store *pendingstore.Store, mayBegin bool, boot time.Duration) {
	r.main.age(boot)
	r.priority.age(boot)
	if !mayBegin {
		r.priorityAt = never
		return
	}
	r.main.plan(store, r.priority.wanted, boot)
	r.planPriority(store, boot)
}

func (r *refetchers) planPriority(store *pendingstore.Store, boot time.Duration) {
	if r.priority.reading() || !store.AwaitsPriority() {
		r.priorityAt = never
		return
	}
	r.priorityAt = min(r.priorityAt, boot+priorityAfter)
	if boot < r.priorityAt {
		return
	}
	r.priorityAt = boot + priorityAfter
	if !r.priority.limits.mayStart(store) {
		return
	}
	wanted := without(store.AwaitedPriority(), r.main.fetchesNext(store))
	if len(wanted) > 0 {
		r.priority.begin(store, wanted, boot)
	}
}

// without removes from wanted the records of another pass, which are in offset order.
func without(wanted, other []bucket.Wanted) []bucket.Wanted {
	return slices.DeleteFunc(wanted, func(w bucket.Wanted) bool {
		_, found := slices.BinarySearchFunc(other, w, byOffset)
		return found
	})
}

func (r *refetchers) wakeAt(store *pendingstore.Store, boot time.Duration) time.Duration {
	return min(r.main.wakeAt(store, boot), r.priority.countsUntil(), r.priorityAt)
}

func (r *refetchers) reading() bool { return r.main.reading() || r.priority.reading() }

func (r *refetchers) runnable() bool { return r.main.runnable() || r.priority.runnable() }

// reset ends both passes and forgets their records.
func (r *refetchers) reset(store *pendingstore.Store) {
	r.main.reset(store)
	r.priority.reset(store)
	r.priorityAt = never
}

func (r *refetchers) describe(st *PartitionStatus) {
	st.payloadErr = cmp.Or(r.main.err, r.priority.err)
	st.hasCache = r.main.cache != nil
	st.ReadBack = r.main.restored + r.priority.restored
	if st.ReadBack > 0 {
		st.Amplification = float64(r.main.read+r.priority.read) / float64(st.ReadBack)
	}
}
