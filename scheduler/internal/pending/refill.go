package pending

import (
	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/admission"
)

// The maps of the refetchSet have at most maxRefill records, in a sixth of the partition's memory. For small records they would
// otherwise take most of it, and leave none for prefetches.
const (
	maxRefill         = 1 << 16
	refillMapsDivisor = 6
)

// refill requests a refetch of the payloads that were dropped from due records. Lanes that are sending get equal shares.
func (b *backlog) refill() {
	room := b.refillRoom()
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
		if l.evicted.keys.Len() == 0 || l.Ready() > Chunk/2 {
			continue
		}
		paced := l.state() == admission.Paced
		if paced && l.evicted.keys.Len() > b.mem.pacedCapacity() && !b.mem.pinned {
			b.evictTail(l, len(l.evicted.tail)) // These records are sent last, so free their memory for larger refetches.
		}
		keys := l.evicted.keys.pop(b.refillCount(l, max(sending, 1), room), nil)
		room.free -= int64(len(keys)) * l.refillCost()
		b.mem.chargeEntries(len(keys))
		if paced {
			b.mem.reservePaced(min(len(keys), b.mem.pacedCapacity()))
		}
		for _, k := range keys {
			b.refetching.add(l, tie{k.Due, l.id}.entry(k.Offset), true)
		}
	}
}

// refillCount returns how many dropped payloads the lane should refetch now, given how many lanes want a refetch.
func (b *backlog) refillCount(l *Lane, lanes int, room refillRoom) int {
	n := min(b.capacity-len(b.refetching.missing), max(b.capacity/lanes, 1)-l.evicted.requested,
		max(int(b.mem.capacity())/lanes, minPrefetch))
	n = max(n, room.fit(l), b.priorityRefill(l))
	switch {
	case l.state() == admission.Paced:
		// A rate-limited lane keeps its payloads for a long time, so refetch only as many as fit in memory. Each refetch may read the
		// whole log, so wait until most records of the previous one are sent.
		want := l.Admission.Prefetch(b.boot)
		have := l.Waiting() - l.evicted.keys.Len() - len(l.evicted.tail)
		fit := max(b.mem.pacedCapacity()/lanes, min(minPrefetch, int(b.mem.account.Share()/overdraftDivisor/b.mem.average)), 1)
		if have > min(want, fit)/2 {
			return 0
		}
		return min(n, want-have, fit)
	case l.refusedSince != 0: // The forwarder refuses this lane, so refetch only one record, to probe the target.
		if l.Ready() > 0 || b.boot-l.probedAt < refusingAfter || b.refetching.hasBefore(l, bucket.Endless) {
			return 0
		}
		l.probedAt = b.boot
		return min(n, 1)
	}
	return n
}

// refillRoom is the memory for a partition's evicted payloads. Lanes may request what fits in it even if the refetchSet is full,
// because each pass may read the whole log. Payloads that fit are sent in due order, so commits need not list them.
type refillRoom struct {
	free, each int64 // bytes: what no lane holds or has requested, and the most for one lane
	records    int   // the most for one lane
}

func (b *backlog) refillRoom() refillRoom {
	var taken, expected int64
	backlogs := 0
	for _, l := range b.active {
		taken += l.refillBytes()
		expected += int64(l.missing) * l.recordCost()
		if l.evicted.keys.Len() > fewRecords && !l.Refusing(b.boot) {
			backlogs++
		}
	}
	if backlogs == 0 {
		return refillRoom{}
	}
	m := b.mem
	part := min(2*m.account.Share(), m.account.Used()+m.account.Free())
	records := min(int(part/refillMapsDivisor/maxRefetchingBytes), maxRefill, b.limit)
	slack := part / slackDivisor
	unused := m.account.Free() - expected - slack // Requesting more would evict the next payloads of other lanes.
	part -= slack + m.index - m.refetching + m.headroom
	part = min(part, taken+unused)
	return refillRoom{free: part - taken, each: part / int64(backlogs), records: records / backlogs}
}

// fit returns how many more payloads a lane may request. One that has none may always request one.
func (r refillRoom) fit(l *Lane) int {
	bytes := min(r.free, r.each-l.refillBytes())
	n := min(int(bytes/l.refillCost()), r.records-l.missing)
	if l.refillBytes() == 0 {
		return max(n, 1)
	}
	return n
}

// refillCost estimates the memory of a requested record once its payload has arrived.
func (l *Lane) refillCost() int64 { return l.recordCost() + maxRefetchingBytes }

// refillBytes estimates the memory of the lane's due records that have their payloads or have requested them.
func (l *Lane) refillBytes() int64 {
	sending := l.Ready() + l.inFlight
	requested := l.due - sending - l.evicted.keys.Len() - len(l.evicted.tail)
	return int64(sending)*l.recordCost() + int64(requested)*l.refillCost()
}
