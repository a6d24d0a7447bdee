package pendingstore

import (
	"math"
	"time"
)

// Waiting reports whether any due record is not in flight yet.
func (s *Store) Waiting() bool {
	return len(s.due.active) > 0 || len(s.due.unplaced) > 0 || s.Refetching() > 0 || len(s.awaitingDLQ.keys) > 0
}

// HasDue reports whether the index has a due record that is not paused.
func (s *Store) HasDue() bool {
	due, ok := s.index.NextDue()
	return ok && due <= s.now
}

// OverdueSince returns the due time, in epoch ms, of the oldest record in the index that is due before a time, or else that time.
// It leaves out dead letters and paused targets. With those in the index, the result can be too early.
func (s *Store) OverdueSince(before int64) int64 {
	first, ok := s.index.NextDue()
	if !ok || first >= before {
		return before
	}
	for _, l := range s.due.lanes.byID {
		if l == nil || l.DLQ || !l.mayHaveIndexed(before) {
			continue
		}
		if l.Paused == nil || !l.Paused() {
			before = max(l.indexedFrom, first)
		}
	}
	return before
}

// NextWork returns when the store next has work to do, in epoch ms. A change to the store, or another partition's request for
// memory, can create work sooner. lead is how long before their due time payloads are prefetched.
func (s *Store) NextWork(lead time.Duration) int64 {
	if s.Waiting() || s.names.purging > 0 || s.Full() {
		return s.now
	}
	at := int64(math.MaxInt64)
	if due, ok := s.index.NextDue(); ok {
		at = max(due, s.now) - announceAhead.Milliseconds()
	}
	if due, ok := s.index.FarDue(); ok {
		at = min(at, max(due, s.now)-s.prefetchLead(lead))
	}
	if due, ok := s.index.PausedDue(); ok { // No event signals that a target was resumed, so wake up in time to check.
		at = min(at, max(due, s.now)-lead.Milliseconds())
	}
	return at
}
