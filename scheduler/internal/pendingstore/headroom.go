package pendingstore

// headroomDivisor makes the headroom a third of the partition's memory share. For all partitions, that is a sixth of the budget.
const headroomDivisor = 3

// KeepHeadroom leaves a part of the budget unused while the reader lags and a backlog is being sent, while several lanes have
// a backlog, or while one passes through the payload cache.
//
// Reading, sending and refetching then all allocate at full speed, and payloads that are dropped out of log order leave the
// allocator's pages partly used. With a full budget, the garbage collector cannot keep the process within its limit.
// Headroom comes only from free memory, because evicting for it would free no page.
func (s *Store) KeepHeadroom(lagging bool) {
	m := s.mem
	needed := lagging && s.sendsBacklog() || s.hasSeveralBacklogs() || s.cachesBacklog(lagging)
	switch {
	case needed && m.headroom == 0:
		if bytes := m.account.Share() / headroomDivisor; m.tryCharge(bytes) {
			m.headroom = bytes
		}
	case !needed && m.headroom > 0:
		m.refund(m.headroom)
		m.headroom = 0
	}
}

// cachesBacklog reports whether overdue records are being read for due order, or are then taken from the payload cache. It holds
// before the memory is full. With the cache, smaller passes cost no more reads.
func (s *Store) cachesBacklog(lagging bool) bool {
	if s.cfg.Cache == nil || !s.cfg.DueOrder {
		return false
	}
	waitsForReader := lagging && s.evictor.readOnly && s.HasDue()
	return waitsForReader || s.SendsOverdueInOrder()
}

// sendsBacklog reports whether many due records wait for targets that are not paused, limited or failing.
func (s *Store) sendsBacklog() bool {
	waiting := 0
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) {
			waiting += l.Waiting()
		}
	}
	if s.mem.headroom > 0 { // Payloads would at once take headroom that is given up in a short dip.
		return waiting > 0
	}
	return waiting >= s.cfg.Scale.Of(largeBacklog) || int64(waiting)*s.mem.average > s.mem.account.Share()
}

// hasSeveralBacklogs reports whether several lanes have a backlog, and those would take more than the headroom. A backlog counts
// if it is from an outage, or waits for a slow target and has lost payloads.
func (s *Store) hasSeveralBacklogs() bool {
	lanes := len(s.overdue)
	var bytes int64
	for _, l := range s.overdue {
		bytes += l.overdueBytes()
	}
	for _, l := range s.due.active {
		waitsEvicted := l.evicted.keys.Len() > 0 && l.slow(s.due.boot)
		if waitsEvicted && !l.overdue.listed {
			lanes++
			bytes += l.dueBytes()
		}
	}
	return lanes > 1 && bytes > s.mem.account.Share()/headroomDivisor
}
