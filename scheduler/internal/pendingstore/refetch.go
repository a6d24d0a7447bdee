package pendingstore

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Result is the outcome of Prefetch or Restore.
type Result uint8

// The results of Prefetch and Restore.
const (
	OK       Result = iota
	Skipped         // nothing was done, and the caller can go on
	NoMemory        // try again later
	Mismatch        // the log has another record at that offset than the one that was indexed
)

// Refetching counts the due records that wait for their payloads.
func (s *Store) Refetching() int { return len(s.due.refetching.missing) }

// Awaits reports whether the record at an offset is due and waits for its payload.
func (s *Store) Awaits(offset int64) bool {
	_, ok := s.due.refetching.missing[offset]
	return ok
}

// Awaited appends the due records that wait for their payloads to dst, in no order.
func (s *Store) Awaited(dst []bucket.Wanted) []bucket.Wanted {
	for offset, r := range s.due.refetching.missing {
		dst = append(dst, bucket.Wanted{Due: r.due, Offset: offset, Lane: r.lane})
	}
	return dst
}

// Outdated reports whether a payload that was requested earlier is certainly not needed now.
func (s *Store) Outdated(w bucket.Wanted) bool {
	if s.Awaits(w.Offset) {
		return false
	}
	due, indexed := s.index.NextDue()
	return !indexed || w.Due < due
}

// Saturated reports whether no refetched payload would fit, or only a few while the targets have enough to go on with.
func (s *Store) Saturated() bool {
	m := s.mem
	room := max(m.account.Free(), m.overdraftLeft(), m.oversizedLeft())
	fits := func(l *Lane) bool { return l.recordCost() <= room }
	if s.Refetching() > 0 && !slices.ContainsFunc(s.due.refetching.lanes, fits) {
		return true
	}
	var ready int64
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) {
			ready += int64(l.Ready()) * l.recordCost()
		}
	}
	share := m.account.Share()
	return m.account.Free() < share/2 && ready > share/overdraftDivisor
}

// AwaitedLarge returns the size of one awaited payload if all are large and need more than the partition's share, and otherwise 0.
// room is the memory that such payloads can get in all partitions together.
func (s *Store) AwaitedLarge() (bytes, room int64) {
	var lendable int64
	for _, l := range s.due.refetching.lanes {
		if !s.due.hasLargeRecords(l) {
			return 0, 0
		}
		bytes = max(bytes, l.recordCost())
		if s.due.hasPriority(l) {
			lendable = max(lendable, s.due.lendable(l))
		}
	}
	if bytes <= s.mem.account.Share()-s.mem.account.Used() {
		return 0, 0
	}
	return bytes, s.mem.account.Free() + max(s.mem.oversizedLeft(), 0) + lendable
}

// RecordBytes estimates the size of a record.
func (s *Store) RecordBytes() int64 { return s.mem.average }

// PayloadSize estimates the size of a record's payload in the store, without packing it.
func PayloadSize(rec *delay.Record) int {
	const lengthBytes = 2 // of a header's key and value
	size := len(rec.Key) + len(rec.Value)
	for i := range rec.Headers {
		size += lengthBytes + len(rec.Headers[i].Key) + len(rec.Headers[i].Value)
	}
	return size
}

// Restore gives a record its refetched payload. w identifies the record; if that is already due, w needs only its Offset.
func (s *Store) Restore(w bucket.Wanted, rec *delay.Record, req *delay.Request, ref *delay.Refusal) Result {
	r, awaited := s.due.refetching.missing[w.Offset]
	if !s.offsets.IsPending(w.Offset) { // The record was cancelled: it must not wait for memory, and its lane may be gone.
		s.Deleted(w.Offset)
		return Skipped
	}
	if awaited {
		w.Due = r.due
		w.Lane = r.lane
	}
	l := s.Lane(w.Lane)
	switch {
	case l != nil && l.expired && ref == nil && req.Expires > 0:
		ref = req.Expired()
	case l == nil, l.expired, l.DLQ != (ref != nil),
		l.DLQ && w.Due != 0 && w.Due != rec.Timestamp,
		!l.DLQ && (l.Target != req.Target || w.Due != req.Due):
		if !awaited && w.Due <= s.popped { // The other pass may have restored the record, which may have changed its lane since.
			return Skipped
		}
		return Mismatch
	}
	m := delay.Pack(rec, req, ref)
	bytes := s.mem.cost(len(m)) - bucket.Cost(0)
	if slot := l.evicted.prefetched.find(w.Offset); slot != nil && !awaited {
		return s.due.fillPrefetched(l, slot, bucket.Key{Due: w.Due, Offset: w.Offset}, m)
	}
	if !s.chargeRefetched(l, w, bytes, awaited) {
		s.due.flushRefetched() // Sending the refetched records frees memory.
		if !awaited && s.postponePrefetch(w) {
			return Skipped
		}
		// The payload does not fit in memory. Return NoMemory, which makes the refetch wait, only if waiting delays no other due
		// record.
		if awaited && s.due.refetching.isFirst(w) || s.awaitsSends(l, w.Offset) ||
			!awaited && w.Due-s.now >= time.Second.Milliseconds() && s.Refetching() == 0 {
			return NoMemory
		}
		return Skipped
	}
	if s.Awaits(w.Offset) { // Check again: freeing memory above may have evicted this record.
		s.due.resolve(l, w.Offset, m)
	} else if !s.index.Fill(w, m) { // The record is no longer where the index had it; it is refetched when due.
		s.mem.refund(bytes)
	}
	return OK
}

// Deleted tells the store that the log no longer has a record that it wanted to refetch. The record completes
// as Lost when it is due, because waiting for it would block the watermark for ever.
func (s *Store) Deleted(offset int64) {
	if r, ok := s.due.refetching.missing[offset]; ok {
		s.due.resolve(s.Lane(r.lane), offset, nil)
		s.complete(bucket.Entry{Due: r.due, Offset: offset, Lane: r.lane}, Lost)
		delete(s.deleted, offset)
	} else if offset >= s.logStart && s.offsets.IsPending(offset) {
		s.deleted[offset] = struct{}{}
	}
}

// EndPass ends a refetch pass. It frees the unused memory that Prefetch reserved, and queues refetched due records for sending.
func (s *Store) EndPass() {
	s.mem.releaseReserved()
	s.due.flushInOrder(func(*Lane) bool { return true })
}
