package pendingstore

// In due order, a backlog beyond memory is sent one memory-full after the other. A payload that does not fit is read in vain, and
// a pass that brings little costs about as much as a full one. So the backlog stays in the index, and each pass takes what fits.

// A pass waits until the free memory is sendingFactor times what is still being sent.
const sendingFactor = 7

// SendsOverdueInOrder reports whether the index has overdue records without payloads, which must leave in due order.
func (s *Store) SendsOverdueInOrder() bool {
	due, ok := s.index.FarDue()
	return s.cfg.DueOrder && ok && due <= s.now
}

// mostAwaited returns how many records may have left the index without their payloads. For such a backlog, that is what fits even
// in a full budget.
func (s *Store) mostAwaited() int {
	most := s.due.maxUnordered()
	if !s.SendsOverdueInOrder() {
		return most
	}
	fit := max(int(s.mem.account.Share()/overdraftDivisor/s.mem.average), 1)
	if s.due.refetching.unordered() == 0 { // The first records may well have their payloads.
		fit += s.index.Len() - s.index.Far()
	}
	return min(most, fit)
}

// awaitedInOrder returns for how many records of such a backlog a prefetch must leave memory, because the same pass reads them.
func (s *Store) awaitedInOrder() int64 {
	if !s.SendsOverdueInOrder() {
		return 0
	}
	return int64(s.due.refetching.unordered())
}

// HasEnoughToSend reports whether the next pass for such a backlog should wait for the memory of the records that are being sent.
// It is false if any lane that waits for payloads has none to send.
func (s *Store) HasEnoughToSend() bool {
	if !s.SendsOverdueInOrder() {
		return false
	}
	var sending int64
	for _, l := range s.due.refetching.lanes {
		records := l.Ready() + l.inFlight
		if records == 0 || l.slow(s.due.boot) {
			return false
		}
		sending += int64(records) * l.recordCost()
	}
	return sending > s.mem.account.Share()/overdraftDivisor && sending*sendingFactor > s.mem.account.Free()
}
