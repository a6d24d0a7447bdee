package pendingstore

import (
	"cmp"
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Each pass may read the whole log, so it should fill the memory. The refetchSet cannot take that many small records. So a pass
// also prefetches the payloads of a lane's next evicted records. Those records stay in their queue, and keep their order.

const prefetchSlotBytes = 32

type prefetchSlot struct {
	offset  int64
	message delay.Message // nil before it arrives, and once it is taken
}

// prefetchedPayloads are payloads for the first keys of an evictedQueue. They may be dropped at any time.
type prefetchedPayloads struct {
	slots []prefetchSlot // by offset
	last  bucket.Key
	bytes int64 // charged for the slots and their messages
}

func payloadCost(m delay.Message) int64 { return bucket.Cost(len(m)) - bucket.Cost(0) }

func (p *prefetchedPayloads) find(offset int64) *prefetchSlot {
	i, found := slices.BinarySearchFunc(p.slots, offset, func(s prefetchSlot, offset int64) int { return cmp.Compare(s.offset, offset) })
	if !found {
		return nil
	}
	return &p.slots[i]
}

func (p *prefetchedPayloads) put(slot *prefetchSlot, m delay.Message) {
	slot.message = m
	p.bytes += payloadCost(m)
}

// take removes a payload, or returns nil. Its charge passes to the caller.
func (p *prefetchedPayloads) take(offset int64) delay.Message {
	slot := p.find(offset)
	if slot == nil {
		return nil
	}
	m := slot.message
	slot.message = nil
	p.bytes -= payloadCost(m)
	return m
}

func (b *backlog) dropPrefetched(l *Lane) (freed int64) {
	freed = l.evicted.prefetched.bytes
	if freed > 0 {
		b.mem.refund(freed)
		l.evicted.prefetched = prefetchedPayloads{}
	}
	return freed
}

// dropPrefetchedIfUsed frees the slots once none of their keys is left in the queue.
func (b *backlog) dropPrefetchedIfUsed(l *Lane) {
	if q := &l.evicted; q.keys.Len() == 0 || l.order.less(q.prefetched.last, q.keys.first()) {
		b.dropPrefetched(l)
	}
}

// prefetchEvicted appends the evicted records that fit in memory to dst, if a backlog needs a pass anyway. It reserves their memory.
func (b *backlog) prefetchEvicted(dst []bucket.Wanted, indexPrefetches bool) []bucket.Wanted {
	needsPass := func(l *Lane) bool { return l.evicted.requested > 0 && b.drainsEvicted(l) }
	if !slices.ContainsFunc(b.active, needsPass) || b.mem.pinned {
		return dst
	}
	lanes := slices.DeleteFunc(slices.Clone(b.active), func(l *Lane) bool { return !b.drainsEvicted(l) })
	b.evictDistantTails(lanes)
	slices.SortFunc(lanes, func(x, y *Lane) int { return cmp.Compare(x.dueBytes(), y.dueBytes()) })
	free := b.prefetchRoom() * 3 / 4 // The rest is for the records that arrive during the pass.
	if indexPrefetches {
		free /= 2
	}
	part := free
	for _, l := range lanes {
		part += l.payloadBytes()
	}
	for i, l := range lanes { // What a small backlog leaves of its equal share goes to the larger ones.
		has := l.payloadBytes()
		more := min(part/int64(len(lanes)-i)-has, free) / l.recordCost()
		before := len(dst)
		dst = b.prefetchLane(dst, l, int(min(more, int64(b.scale.Of(maxPrefetch)/len(lanes)))))
		added := int64(len(dst)-before) * l.recordCost()
		free -= added
		part -= has + added
	}
	return dst
}

// evictDistantTails drops the payloads behind more evicted records than fit, which would otherwise keep their memory for many passes.
func (b *backlog) evictDistantTails(lanes []*Lane) {
	var evicted int64
	for _, l := range lanes {
		evicted += int64(l.evicted.keys.Len()) * l.recordCost()
	}
	if evicted <= b.mem.account.Free() || !b.mayEvictDue() {
		return
	}
	for _, l := range lanes {
		if !b.hasLittleDue(l) {
			b.evictTail(l, len(l.evicted.tail))
		}
	}
}

// drainingRecords counts the evicted records of the lanes that are sending them.
func (b *backlog) drainingRecords() (n int64) {
	for _, l := range b.active {
		if b.drainsEvicted(l) {
			n += int64(l.evicted.keys.Len())
		}
	}
	return n
}

// prefetchRoom returns the bytes of the partition's memory that no lane holds or has requested.
func (b *backlog) prefetchRoom() int64 {
	var taken, expected int64
	for _, l := range b.active {
		taken += l.payloadBytes()
		expected += int64(l.missing) * l.recordCost()
	}
	m := b.mem
	part := min(m.fairPart(), m.account.Used()+m.account.Free())
	unused := min(part-m.index-m.headroom-taken, m.account.Free()-expected)
	return unused - part/slackDivisor
}

// payloadBytes estimates the memory of the lane's next due records, which have their payloads or have requested them.
func (l *Lane) payloadBytes() int64 {
	records := l.due - l.evicted.keys.Len() - len(l.evicted.tail)
	return int64(records)*l.recordCost() + l.evicted.prefetched.bytes
}

// prefetchLane appends the lane's first n evicted records that have no payload yet.
func (b *backlog) prefetchLane(dst []bucket.Wanted, l *Lane, n int) []bucket.Wanted {
	if n <= 0 {
		return dst
	}
	old := &l.evicted.prefetched
	for _, slot := range old.slots {
		if slot.message != nil {
			n++
		}
	}
	keys := l.evicted.keys.peek(n)
	next := prefetchedPayloads{slots: make([]prefetchSlot, len(keys)), last: keys[len(keys)-1], bytes: int64(len(keys)) * prefetchSlotBytes}
	b.mem.account.Force(next.bytes)
	slices.SortFunc(keys, func(x, y bucket.Key) int { return cmp.Compare(x.Offset, y.Offset) })
	before := len(dst)
	for i, k := range keys {
		m := old.take(k.Offset)
		next.slots[i].offset = k.Offset
		next.put(&next.slots[i], m)
		if m == nil {
			dst = append(dst, bucket.Wanted{Due: k.Due, Offset: k.Offset, Lane: l.id})
		}
	}
	b.dropPrefetched(l)
	l.evicted.prefetched = next
	b.mem.reserveEvicted(int64(len(dst)-before) * (l.recordCost() - prefetchSlotBytes))
	return dst
}

// fillPrefetched keeps a payload that prefetchEvicted has asked for, if it fits.
func (b *backlog) fillPrefetched(l *Lane, slot *prefetchSlot, k bucket.Key, m delay.Message) Result {
	if left := l.order.less(k, l.evicted.keys.first()); left || slot.message != nil {
		return Skipped
	}
	if bytes := payloadCost(m); !b.mem.useEvicted(bytes) && !b.mem.tryCharge(bytes) {
		return Skipped
	}
	l.evicted.prefetched.put(slot, m)
	return OK
}

// readyPrefetched makes the lane's next evicted records ready while they have payloads, and reports whether any had one.
func (b *backlog) readyPrefetched(l *Lane) bool {
	q := &l.evicted
	var next [1]bucket.Key
	n := 0
	for ; n < b.scale.Of(Chunk) && q.requested == 0 && q.firstIsPrefetched(); n++ {
		b.request(l, q.keys.pop(1, next[:0]))
	}
	if n > 0 {
		b.flushInOrder(func(other *Lane) bool { return other == l })
	}
	return n > 0
}

func (q *evictedQueue) firstIsPrefetched() bool {
	if q.keys.Len() == 0 {
		return false
	}
	slot := q.prefetched.find(q.keys.first().Offset)
	return slot != nil && slot.message != nil
}
