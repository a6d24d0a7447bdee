package scheduler

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler/internal/diskcache"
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

const (
	// minLead and maxLead bound how long before its due time a payload is prefetched.
	minLead = 3 * time.Second
	maxLead = 2 * time.Minute
	// passInterval is the wait between two payload refetches, so that a log that returns nothing is not polled in a busy loop. It
	// applies even to overdue records, whose refetches could otherwise crowd out the prefetching of later payloads.
	passInterval = 100 * time.Millisecond
	// maxSuspension is the longest that a suspended pass waits for free memory. Without any, it would fetch a whole response for a
	// few records. But it has to try, because only then are other payloads evicted for it.
	maxSuspension = time.Second
	// A range has up to gapBytes of unwanted records between two wanted ones. With a deadline, the Recaller may skip them.
	gapBytes = 256 << 10
	// If a refetch needs fewer than one in sparseRatio records of an offset range, it asks only for those (Range.Only). Otherwise it
	// takes the whole range, which also supplies payloads for records that fall due meanwhile.
	sparseRatio = 4
	// applyChunk is the most refetched records that a turn applies. It exceeds what a turn pops, so that most payloads reach the
	// index before their records have left it.
	applyChunk = 2 * pendingstore.Chunk
)

// refetcher reads payloads from Kafka again after they were dropped from memory. It runs one pass, a single read through the log in
// offset order, at a time. A pass first takes what the payload cache has. Times are on the boot clock.
type refetcher struct {
	*scope
	pass

	isPriority bool // see refetchers

	from    kafkaio.Recaller
	limits  *passLimits
	cache   *diskcache.Partition // nil: none
	lookups *sync.WaitGroup      // counts the goroutines that read the cache
	// unconfirmed has the wanted records that a pass did not find; the next pass asks for them again. Only a fetch at
	// exactly a record's offset, or a log that starts above it, proves that the record was deleted.
	unconfirmed []bucket.Wanted
	exact       map[int64]bool
	suspended   bool // the last pass was ended for lack of memory, and the next one continues it

	resumeBy       time.Duration // when a suspended pass continues even without free memory
	notBefore      time.Duration
	cheapAt        time.Duration // when the last pass ended, if cheapInterval follows it; otherwise 0
	passTime       time.Duration // the expected duration of a pass
	reportAt       time.Duration // when to report that a refetch found a different record at a pending offset; 0: none found
	read, restored int64         // records fetched, and payloads restored from them
}

type pass struct {
	cursor

	wanted   []bucket.Wanted // the records that the pass has still to find, in offset order
	hits     []bool          // which of wanted the cache has returned; nil while the pass reads Kafka
	began    time.Duration
	prefetch bool  // the pass includes records that are not due yet
	blocked  bool  // the next payload waits for memory
	counted  bool  // the pass counts against the limit on concurrent refetches
	large    int64 // what it adds to passLimits.large meanwhile
	kept     int64 // bytes of the fetched batch that waits for memory; they count against a limit shared by all partitions
	matched  int64 // the offset after the last record that matched the index
	mismatch *mismatch
	err      error

	readBefore, restoredBefore int64 // the refetcher's counts when the pass began
}

type mismatch struct {
	bucket.Wanted

	trustedBelow int64
}

func (r *refetcher) reset(store *pendingstore.Store) {
	r.endPass(store)
	*r = refetcher{scope: r.scope, isPriority: r.isPriority, from: r.from, limits: r.limits, cache: r.cache, lookups: r.lookups, passTime: r.passTime}
}

func (r *refetcher) expect(d time.Duration) { r.passTime = max(r.passTime, d) }

// reading reports whether a pass is under way.
func (r *refetcher) reading() bool { return r.stream != nil }

func (r *refetcher) runnable() bool { return r.busy && !r.blocked }

// countsUntil returns when age has to be called.
func (r *refetcher) countsUntil() time.Duration {
	if !r.counted {
		return never
	}
	return r.began + passCountsFor
}

func (r *refetcher) wakeAt(store *pendingstore.Store, boot time.Duration) time.Duration {
	if r.blocked { // No event says that another partition has freed memory.
		return min(boot+passInterval, r.countsUntil())
	}
	if r.counted {
		return r.countsUntil()
	}
	if at := r.nextPassAt(store); at > boot && (store.Refetching() > 0 || len(r.unconfirmed) > 0) {
		return at
	}
	return never
}

// plan begins a main pass, if one is due. It leaves out the records that the priority pass is reading.
func (r *refetcher) plan(store *pendingstore.Store, inPriority []bucket.Wanted, boot time.Duration) {
	store.FillCache(math.MaxInt64)
	if r.stream != nil || boot < r.nextPassAt(store) || store.HasEnoughToSend() {
		return
	}
	awaitsMemory := boot < r.resumeBy && store.Saturated()
	if awaitsMemory || !r.limits.mayStart(store) {
		r.cheapAt = 0
		r.notBefore = boot + passInterval
		return
	}
	r.unconfirmed = slices.DeleteFunc(r.unconfirmed, store.Outdated)
	var wanted []bucket.Wanted
	result := pendingstore.Skipped
	// A refetch that continues after waiting for memory takes on no new records. They could have lower offsets and send it back
	// in the log, so that it might never finish.
	if !r.suspended || len(r.unconfirmed) == 0 {
		wanted, result = store.Prefetch(without(store.Awaited(nil), inPriority), r.lead())
	}
	r.suspended = false
	r.resumeBy = 0
	if result == pendingstore.NoMemory {
		r.notBefore = boot + passInterval
	}
	wanted = append(wanted, r.unconfirmed...)
	if len(wanted) == 0 {
		store.EndPass()
		return
	}
	r.begin(store, wanted, boot)
	r.prefetch = result == pendingstore.OK
}

func (r *refetcher) begin(store *pendingstore.Store, wanted []bucket.Wanted, boot time.Duration) {
	slices.SortFunc(wanted, byOffset)
	wanted = slices.CompactFunc(wanted, func(a, b bucket.Wanted) bool { return a.Offset == b.Offset })
	r.pass = pass{wanted: wanted, began: boot, counted: true, readBefore: r.read, restoredBefore: r.restored}
	r.unconfirmed = nil
	r.large, _ = store.AwaitedLarge()
	r.limits.large.Add(r.large)
	r.limits.running.Add(1)
	r.limits.unfinished.Add(1)
	r.cheapAt = 0
	if !r.beginLookup() {
		r.fetch(store)
	}
}

func byOffset(a, b bucket.Wanted) int { return cmp.Compare(a.Offset, b.Offset) }

// fetchesNext returns the due records of one lane that the pass is reading from Kafka before any others, in offset order.
func (r *refetcher) fetchesNext(store *pendingstore.Store) []bucket.Wanted {
	if r.blocked || r.inLookup() {
		return nil
	}
	for i, w := range r.wanted {
		if w.Lane != r.wanted[0].Lane || !store.Awaits(w.Offset) {
			return r.wanted[:i]
		}
	}
	return r.wanted
}

// fetch begins to read the pass's records from Kafka.
func (r *refetcher) fetch(store *pendingstore.Store) {
	r.stream = r.from.Recall(r.claim.Topic, r.claim.Partition, r.claim.TopicID, rangesDue(r.wanted, r.exact, store.RecordBytes(), r.clock.Now()))
	r.metrics.passes.Inc()
}

func offsetsOf(wanted []bucket.Wanted) []int64 {
	offsets := make([]int64, len(wanted))
	for i, w := range wanted {
		offsets[i] = w.Offset
	}
	return offsets
}

// ranges groups ascending offsets into the ranges to fetch. Offsets that are close to each other share a range.
func ranges(offsets []int64, exact map[int64]bool, recordBytes int64) (out []kafkaio.Range) {
	gap := max(gapBytes/max(recordBytes, 1), 1)
	for len(offsets) > 0 {
		r := kafkaio.Range{From: offsets[0], Below: offsets[0] + 1, Exact: exact[offsets[0]]}
		n := 1
		for ; n < len(offsets) && !r.Exact && !exact[offsets[n]] && offsets[n]-r.Below <= gap; n++ {
			r.Below = offsets[n] + 1
		}
		if r.Below-r.From > sparseRatio*int64(n) {
			r.Only = offsets[:n:n]
		}
		out = append(out, r)
		offsets = offsets[n:]
	}
	return out
}

// accept stores a fetched batch for apply to process. open is false once the pass has no more batches.
func (r *refetcher) accept(store *pendingstore.Store, b kafkaio.Batch, open bool) {
	switch {
	case !open:
		r.streamEnded(store)
		return
	case b.Err != nil && r.err == nil:
		r.log.Warn("payloads cannot be refetched", zap.Error(b.Err))
	case b.Err == nil && r.err != nil:
		r.log.Info("payloads can be refetched again")
	}
	r.err = b.Err
	if b.Err == nil {
		store.SetLogStart(max(store.LogStart(), b.LogStart))
		r.beginBatch(b)
		r.read += int64(b.Passed)
	}
}

// apply gives pending records their payloads from the next part of the refetched batch. It returns nil, unless it finds that a log
// truncation has put a different record at a pending offset.
func (r *refetcher) apply(store *pendingstore.Store) *mismatch {
	r.blocked = false
	r.mismatch = nil
	if r.inLookup() {
		r.applyHits(store)
	} else {
		r.applyFetched(store)
	}
	mismatch := r.mismatch
	if r.blocked && r.kept == 0 {
		// Count twice the batch's size, because the stream has already fetched the next batch too.
		r.kept = 2 * batchBytes(r.batch.Records)
		if r.limits.keep(r.kept) {
			r.copyUnread()
		} else {
			r.endPass(store)
			r.suspended = true
			r.resumeBy = r.clock.Boot() + maxSuspension
		}
	}
	return mismatch
}

// batchBytes estimates the memory that fetched records take.
func batchBytes(records []delay.Record) (bytes int64) {
	const headerStruct = 48
	for i := range records {
		bytes += bucket.Cost(0) + int64(pendingstore.PayloadSize(&records[i])+headerStruct*len(records[i].Headers))
	}
	return bytes
}

func (r *refetcher) applyFetched(store *pendingstore.Store) {
	for n := 0; r.runnable() && n < r.scale.Of(applyChunk); {
		next := r.batch.Next
		if len(r.wanted) > 0 {
			next = min(next, r.wanted[0].Offset)
		}
		switch {
		case len(r.unread) > 0 && r.unread[0].Offset < next:
			// This record was not requested, but may have fallen due since the pass began.
			if at := r.unread[0].Offset; !store.Awaits(at) || r.restore(store, bucket.Wanted{Offset: at}) {
				r.unread = r.unread[1:]
			}
		case next == r.batch.Next:
			r.endBatch()
			r.releaseKept()
		case len(r.unread) == 0 || r.unread[0].Offset > next:
			r.notFound(store, r.wanted[0])
			r.wanted = r.wanted[1:]
			n++
		case r.restore(store, r.wanted[0]):
			r.unread = r.unread[1:]
			r.wanted = r.wanted[1:]
			n++
		}
	}
}

// age stops counting a slow refetch against the limit on concurrent refetches, so that another partition can start one.
func (r *refetcher) age(boot time.Duration) {
	if boot-r.began >= passCountsFor {
		r.uncount()
	}
}

func (r *refetcher) uncount() {
	if r.counted {
		r.limits.running.Add(-1)
		r.limits.large.Add(-r.large)
		r.counted = false
	}
}

func (r *refetcher) releaseKept() {
	if r.kept > 0 {
		r.limits.kept.Add(-r.kept)
		r.kept = 0
	}
}

// restore gives the next fetched record's payload to the store. It returns false if the refetch must wait for memory.
func (r *refetcher) restore(store *pendingstore.Store, w bucket.Wanted) bool {
	switch r.offer(store, w) {
	case pendingstore.Mismatch:
		// The log was truncated and the offset reused. Give the main reader time to report that, because it learns the exact offset.
		boot := r.clock.Boot()
		r.reportAt = cmp.Or(r.reportAt, boot+drainTimeout)
		if boot >= r.reportAt && r.mismatch == nil {
			r.mismatch = &mismatch{w, max(r.matched, store.Offsets().Low())}
		}
	case pendingstore.OK, pendingstore.NoMemory:
		r.matched = w.Offset + 1
	case pendingstore.Skipped: // The record may not have been compared.
	}
	return !r.blocked
}

// offer passes the next record to Store.Restore, and notes the result.
func (r *refetcher) offer(store *pendingstore.Store, w bucket.Wanted) pendingstore.Result {
	if r.isPriority && !store.Awaits(w.Offset) {
		return pendingstore.Skipped
	}
	rec := &r.unread[0]
	req, ref := r.judgeAgain(store.Offsets(), rec)
	result := store.Restore(w, rec, &req, ref)
	switch result {
	case pendingstore.OK:
		r.restored++
		r.metrics.refetched.Inc()
	case pendingstore.NoMemory:
		r.blocked = !r.isPriority
	case pendingstore.Skipped, pendingstore.Mismatch:
	}
	return result
}

func (r *refetcher) notFound(store *pendingstore.Store, w bucket.Wanted) {
	if w.Offset < r.batch.LogStart || w.Offset == r.batch.From {
		store.Deleted(w.Offset)
		return
	}
	if r.exact == nil {
		r.exact = map[int64]bool{}
	}
	r.exact[w.Offset] = true
	r.unconfirmed = append(r.unconfirmed, w)
}

// endPass ends the running refetch pass, if any. The next pass asks for the offsets that this one did not reach.
func (r *refetcher) endPass(store *pendingstore.Store) {
	if r.stream == nil {
		return
	}
	r.endLookup()
	r.close()
	r.releaseKept()
	r.uncount()
	r.limits.unfinished.Add(-1)
	if r.isPriority {
		store.EndPriorityPass()
	} else {
		store.EndPass()
		store.ObservePass(r.read-r.readBefore, r.restored-r.restoredBefore)
	}
	boot := r.clock.Boot()
	if r.prefetch && len(r.wanted) == 0 {
		r.passTime /= 2 // Lower the estimate only by half: prefetching too late is worse than too early.
	}
	r.expect(boot - r.began)
	r.unconfirmed = append(r.unconfirmed, r.wanted...)
	if len(r.unconfirmed) == 0 {
		r.exact = nil
	}
	r.pass = pass{}
	r.notBefore = boot + passInterval
}

// lead returns how long before a missing payload is due its prefetch starts. That leaves time for two passes.
//
// While another partition reads, it waits for up to half of that time. Overlapping passes slow each other, so the next ones
// would start earlier, find less free memory, and overlap more.
func (r *refetcher) lead() time.Duration {
	lead := minLead + 2*r.passTime
	if r.limits.unfinished.Load() > 0 {
		lead = max(lead/2, minLead)
	}
	return min(lead, maxLead)
}

// rangesDue returns the ranges to fetch for records in offset order. Their deadline is the first due time, so that the Recaller
// can trade bytes for speed.
func rangesDue(wanted []bucket.Wanted, exact map[int64]bool, recordBytes int64, wall time.Time) []kafkaio.Range {
	left := maxLead // No pass should take longer, because the records that fall due meanwhile wait for its end.
	for _, w := range wanted {
		left = min(left, time.UnixMilli(w.Due).Sub(wall))
	}
	deadline := time.Now().Add(max(left, 0))
	out := ranges(offsetsOf(wanted), exact, recordBytes)
	for i := range out {
		out[i].Deadline = deadline
	}
	return out
}

const (
	// maxFillWait is the longest that a pass waits for records that the cache is reading from Kafka, unless they are overdue.
	maxFillWait = 2 * time.Second
	// cheapInterval replaces passInterval for due records while the cache has everything, they are sent in log order, or
	// memory paces their passes (Store.HasEnoughToSend).
	cheapInterval = 10 * time.Millisecond
)

// lookupStream is the Stream of a cache lookup. Its batches have only Records, in no order: the absence of one means nothing.
type lookupStream struct {
	batches chan kafkaio.Batch
	cancel  context.CancelFunc
}

func (s lookupStream) Batches() <-chan kafkaio.Batch { return s.batches }

func (s lookupStream) Close() { s.cancel() }

// beginLookup begins the pass in the payload cache, and reports whether that may have any of its records.
func (r *refetcher) beginLookup() bool {
	find := r.cache.Find
	if r.isPriority {
		find = r.cache.FindStored
	}
	lookup := find(r.wanted)
	if lookup == nil {
		return false
	}
	ctx, cancel := context.WithCancel(context.Background())
	stream := lookupStream{batches: make(chan kafkaio.Batch), cancel: cancel}
	timeout := fillWait(r.wanted, r.clock.Now())
	r.stream = stream
	r.hits = make([]bool, len(r.wanted))
	r.lookups.Go(func() {
		defer close(stream.batches)
		lookup.Read(ctx, timeout, func(records []delay.Record, release func()) {
			select {
			case stream.batches <- kafkaio.Batch{Records: records, Release: release, Passed: len(records)}:
			case <-ctx.Done():
			}
		})
	})
	return true
}

// fillWait returns how long a pass may wait for the cache: half the time that any record has left, or by which it is overdue.
func fillWait(wanted []bucket.Wanted, now time.Time) time.Duration {
	timeout := never
	for _, w := range wanted {
		left := time.UnixMilli(w.Due).Sub(now)
		timeout = min(timeout, min(left, 2*maxFillWait).Abs()/2)
	}
	return timeout
}

func (r *refetcher) inLookup() bool { return r.hits != nil }

// applyHits gives pending records their payloads from the next part of the cache's batch.
func (r *refetcher) applyHits(store *pendingstore.Store) {
	for range min(len(r.unread), r.scale.Of(readChunk)) {
		rec := &r.unread[0]
		rec.Topic = r.claim.Topic
		rec.Partition = r.claim.Partition
		i, _ := slices.BinarySearchFunc(r.wanted, rec.Offset, func(w bucket.Wanted, at int64) int { return cmp.Compare(w.Offset, at) })
		result := r.offer(store, r.wanted[i])
		if r.blocked {
			return
		}
		r.hits[i] = result != pendingstore.Mismatch // Only Kafka can tell whether the log has changed.
		r.unread = r.unread[1:]
	}
	if len(r.unread) == 0 {
		r.endBatch()
		r.releaseKept()
	}
}

// streamEnded ends the pass, or continues it in Kafka with the records that the cache has missed.
func (r *refetcher) streamEnded(store *pendingstore.Store) {
	if r.inLookup() {
		r.endLookup()
		if len(r.wanted) > 0 {
			r.fetch(store)
			return
		}
		r.cheapAt = r.clock.Boot()
	}
	foundAll := len(r.wanted)+len(r.unconfirmed) == 0
	if foundAll && (store.RefetchesInLogOrder() || store.SendsOverdueInOrder()) {
		r.cheapAt = r.clock.Boot()
	}
	r.endPass(store)
}

// nextPassAt returns the earliest boot time for the next pass.
func (r *refetcher) nextPassAt(store *pendingstore.Store) time.Duration {
	if r.cheapAt != 0 && store.Refetching() > 0 {
		return r.cheapAt + cheapInterval
	}
	return r.notBefore
}

// endLookup ends the pass's lookup, if it has one. Only its misses stay wanted.
func (r *refetcher) endLookup() {
	if !r.inLookup() {
		return
	}
	r.stream.Close()
	var misses []bucket.Wanted // a new slice, because the lookup's goroutine may still read the old one
	for i, w := range r.wanted {
		if !r.hits[i] {
			misses = append(misses, w)
		}
	}
	r.wanted = misses
	r.hits = nil
}
