package pendingstore

import (
	"math"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/admission"
)

// refill requests a refetch of the payloads that were dropped from due records. Lanes that are sending get equal shares.
func (b *backlog) refill() {
	sending := 0
	for _, l := range b.active {
		if l.evicted.busy() && l.refusedSince == 0 {
			sending++
		}
	}
	for _, l := range b.active {
		if l.missing == 0 && b.hasLittleDue(l) { // It must not wait for the end of a backlog's pass.
			l.flushRefetched()
		}
		if !l.evicted.busy() {
			b.promoteTail(l)
		}
		if l.evicted.keys.Len() == 0 || l.Ready() > b.scale.Of(Chunk)/2 {
			continue
		}
		if b.readyPrefetched(l) {
			continue
		}
		paced := l.state() == admission.Paced
		if paced && l.evicted.keys.Len() > b.mem.pacedCapacity() && !b.mem.pinned {
			b.evictTail(l, len(l.evicted.tail)) // These records are sent last, so free their memory for larger refetches.
		}
		reserves := paced || l.needsShortPasses(sending)
		keys := l.evicted.keys.pop(b.refillCount(l, max(sending, 1)), nil)
		b.request(l, keys)
		if reserves {
			b.mem.reservePaced(min(len(keys), b.mem.pacedCapacity()))
		}
	}
}

// request makes records from the lane's evicted queue wait for their payloads, unless those are prefetched.
func (b *backlog) request(l *Lane, keys []bucket.Key) {
	b.mem.chargeEntries(len(keys))
	for _, k := range keys {
		b.refetching.add(l, tie{k.Due, l.id}.entry(k.Offset), true)
		if m := l.evicted.prefetched.take(k.Offset); m != nil {
			b.resolve(l, k.Offset, m)
		}
	}
	b.dropPrefetchedIfUsed(l)
}

// refillCount returns how many dropped payloads the lane should refetch now, given how many lanes want a refetch.
func (b *backlog) refillCount(l *Lane, lanes int) int {
	n := min(b.capacity-len(b.refetching.missing), max(b.capacity/lanes, 1)-l.evicted.requested,
		max(int(b.mem.capacity())/lanes, b.scale.Of(minPrefetch)))
	n = min(n, l.strict.room(l.missing))
	n = max(n, b.priorityRefill(l))
	if l.evicted.requested == 0 { // Even if other lanes fill the refetchSet.
		n = max(n, 1)
	}
	switch {
	case l.state() == admission.Paced:
		// A rate-limited lane keeps its payloads for a long time, so refetch only as many as fit in memory.
		return min(n, b.fittingRefill(l, lanes, l.Admission.Prefetch(b.boot)))
	case l.refusedSince != 0: // The forwarder refuses this lane, so refetch only one record, to probe the target.
		if l.Ready() > 0 || b.boot-l.probedAt < refusingAfter || b.refetching.hasBefore(l, bucket.Endless) {
			return 0
		}
		if b.needsLoan(l) && l.unavailable() { // The payload would be dropped again, after taking another lane's turn at the loans.
			return 0
		}
		l.probedAt = b.boot
		return min(n, 1)
	case l.needsShortPasses(lanes):
		return min(n, b.fittingRefill(l, lanes, math.MaxInt))
	}
	return n
}

func (b *backlog) needsLoan(l *Lane) bool {
	return l.recordCost() > max(b.mem.account.Free(), b.mem.overdraftLeft())
}

// needsShortPasses reports whether a lane refetches only what fits, so that its pass need not wait for memory. In log order, a short
// pass reads no more for each record than a long one. But several lanes would drift apart, and each would read the log for itself.
func (l *Lane) needsShortPasses(lanes int) bool { return lanes <= 1 && l.sendsInLogOrder() }

// fittingRefill returns how many more payloads fit, up to a total of want. Each refetch may read the whole log, so it is 0 until most
// records of the previous one are sent.
func (b *backlog) fittingRefill(l *Lane, lanes, want int) int {
	have := l.Waiting() - l.evicted.keys.Len() - len(l.evicted.tail)
	least := min(b.scale.Of(minPrefetch), int(b.mem.account.Share()/overdraftDivisor/b.mem.average))
	fit := max(b.mem.pacedCapacity()/lanes, least, 1)
	if have > min(want, fit)/2 {
		return 0
	}
	return min(want-have, fit)
}
