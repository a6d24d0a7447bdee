package pendingstore

import (
	"math"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
)

// When memory is short, a rate-limited or failing lane still keeps up to keptRecords payloads, so that it can resume at once.
// Together, those lanes keep at most 1/keptDivisor of the partition's memory share, even if that is less than one payload.
const (
	keptRecords = 256
	keptDivisor = 8
)

// evictedQueue holds a lane's due records whose payloads were dropped, and the later records that must not
// overtake them. The fields are in sending order.
type evictedQueue struct {
	refetched []bucket.Entry // records whose payloads have arrived, in log order; sorted and made ready when the refetch ends
	requested int            // how many evicted records are being refetched (in the refetchSet)
	keys      keyQueue
	tail      []bucket.Entry // records that fell due after those in keys; they may have payloads

	prefetched prefetchedPayloads

	// skippedBelow is the due time before which this lane's records were left out of prefetching. When they fall due they wait in
	// this queue, because refetching them all at once could delay other lanes' refetches.
	skippedBelow int64
}

func (q *evictedQueue) len() int { return len(q.refetched) + q.keys.Len() + len(q.tail) }

// busy reports whether any record whose payload was dropped from memory is not ready to be sent yet.
func (q *evictedQueue) busy() bool {
	return q.keys.Len() > 0 || q.requested > 0 || len(q.refetched) > 0
}

// blocks reports whether a record that falls due now must queue behind records whose payloads were dropped from memory.
func (q *evictedQueue) blocks() bool { return q.busy() || len(q.tail) > 0 }

// evict drops a record's payload, queues its due time and offset for a later refetch, and returns the bytes freed.
func (b *backlog) evict(l *Lane, e *bucket.Entry) int64 {
	if len(e.Message) > 0 {
		b.evictions.Add(1)
	}
	l.evicted.keys.push(e.Key())
	return b.mem.release(e)
}

func (b *backlog) evictTail(l *Lane, n int) (freed int64) {
	for i := range n {
		freed += b.evict(l, &l.evicted.tail[i])
	}
	l.evicted.tail = dropFirst(l.evicted.tail, n)
	return freed
}

// The payloads of a partition's lanes are interleaved in memory, so evicting only some lanes would free few pages for the index.
// evictTails and evictSlowLanes therefore take all lanes together.
func (b *backlog) evictTails() (freed int64) {
	for _, l := range b.active {
		freed += b.evictTail(l, len(l.evicted.tail))
	}
	return freed
}

func (b *backlog) evictSlowLanes(goal int64) (freed int64) {
	b.requeue() // First queue the records that were refetched or that the forwarder returned, or they would overtake evicted ones.
	freed = b.mem.releasePaced()
	if freed >= goal || b.mem.pinned {
		return freed
	}
	for _, l := range b.active {
		if l.slow(b.boot) {
			freed += b.evictLane(l)
		}
	}
	return freed
}

// evictRefused drops a slow lane's payloads if they may be loans beyond a limit. Oversized loans would otherwise grow for as long
// as the target is slow. Call it only after the lane has offered them: a payload that is dropped before could never be sent.
func (b *backlog) evictRefused(l *Lane) {
	offered := l.Ready() > 0 // A payload that is still in refetched was not.
	if !offered || !l.slow(b.boot) || !b.mayEvictDue() {
		return
	}
	exceedsOversized := b.mem.oversizedLoans.amongOthers() && b.mem.oversizedLeft() < 0 // The only one may stay.
	exceedsPriority := b.mem.loans.any() && b.lendable(l) < 0
	if exceedsOversized || exceedsPriority {
		b.requeue()
		b.evictLane(l)
	}
}

func (b *backlog) evictLane(l *Lane) int64 {
	before := l.evicted.keys.Len()
	freed := b.evictBeyond(l, b.scale.Of(keptRecords), b.mem.account.Share()/keptDivisor/int64(len(b.active)))
	if freed > 0 && before == 0 && l.probedAt == 0 { // Log once for each outage of the target.
		b.log.Info("evicted the payloads of records for a failing target", zap.String("target", l.Target), zap.Int("records", l.evicted.keys.Len()))
	}
	return freed
}

// evictBacklogs drops the later half of the payloads that wait for their targets, except in lanes with little due.
func (b *backlog) evictBacklogs() (freed int64) {
	b.requeue()
	for _, l := range b.active {
		if !b.hasLittleDue(l) {
			freed += b.evictBeyond(l, (l.Ready()+len(l.evicted.refetched)+1)/2, math.MaxInt64)
		}
	}
	return freed
}

// evictBeyond drops a lane's payloads except the first ones, up to the given records and bytes.
func (b *backlog) evictBeyond(l *Lane, records int, bytes int64) int64 {
	l.flushRefetched()
	ready := l.Ready()
	freed := b.evictTail(l, len(l.evicted.tail)) + b.dropPrefetched(l)
	earliest := int64(math.MaxInt64)
	evict := func(e *bucket.Entry) {
		earliest = min(earliest, e.Due)
		freed += b.evict(l, e)
	}
	// One oversized payload at a time may exceed the memory budget. If this lane keeps that payload, endOverdraft allows another one,
	// so that other lanes are not blocked.
	l.ready.truncate(records, bytes, b.mem.endOverdraft, evict)
	if l.Ready() < ready {
		b.refetching.removeFrom(l, earliest, evict) // Later records must not overtake those that just lost their payloads.
	}
	return freed
}

// promoteTail moves on the records that queued behind records with dropped payloads. Each becomes ready to send, or is refetched if
// it has no payload. It leaves half of the refetch capacity for other lanes.
func (b *backlog) promoteTail(l *Lane) {
	tail := l.evicted.tail
	l.evicted.tail = nil
	for i, e := range tail {
		switch {
		case len(e.Message) > 0:
			b.add(l, e)
		case b.postponesRefetch(l) || b.refetching.unordered() >= b.maxUnordered()/2:
			l.evicted.tail = dropFirst(tail, i)
			b.evictTail(l, mostlyWithoutPayload(l.evicted.tail))
			return
		default:
			b.refetching.add(l, e, false)
		}
	}
}

// mostlyWithoutPayload returns the length of the longest prefix of entries in which at least half of the records have no payload.
// The caller evicts the other payloads in that prefix too, because refetching the whole prefix takes fewer passes over the log.
func mostlyWithoutPayload(entries []bucket.Entry) (n int) {
	missing := 0
	for i := range entries {
		if len(entries[i].Message) == 0 {
			missing++
		}
		if 2*missing > i {
			n = i + 1
		}
	}
	return n
}
