package pending

import "time"

const (
	// A target keeps up if it has acknowledged one record for every keepUpDivisor overdue ones that were read for it, and the last
	// one within keepUpSilence.
	keepUpDivisor = 4
	keepUpSilence = 500 * time.Millisecond
	// throughputWindow is about how many records that ratio covers. It is several times what one response can acknowledge.
	throughputWindow = 1 << 16
	// The sender has enough to do with half of the partition's memory share. For all partitions, that is a quarter of the budget.
	sendableDivisor = 2
)

// throughput compares how fast a lane's overdue records are read and delivered, since it last had no due record.
type throughput struct {
	read, delivered int
	deliveredAt     time.Duration // boot time
}

func (t *throughput) countRead() {
	t.read++
	if t.read == throughputWindow {
		t.read /= 2
		t.delivered /= 2
	}
}

func (t *throughput) countDelivered(boot time.Duration) {
	t.delivered = min(t.delivered+1, t.read)
	t.deliveredAt = boot
}

func (t *throughput) keepsUp(boot time.Duration) bool {
	recent := t.delivered > 0 && boot-t.deliveredAt < keepUpSilence
	return recent && t.delivered*keepUpDivisor >= t.read
}

// SenderIsBusy reports whether so many due records wait for targets that keep up, that reading more would only fill the memory.
func (s *Store) SenderIsBusy() bool {
	sendable := 0
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) && l.throughput.keepsUp(s.due.boot) {
			sendable += l.Waiting()
		}
	}
	enough := s.mem.account.Share() / sendableDivisor
	if sendable >= largeBacklog { // Pop has left the other due records in the index.
		return s.mem.account.Used() > enough
	}
	return int64(sendable)*s.mem.average > enough
}

// ReserveBatch charges the budget for a fetched batch of n records that waits outside the store, and reports whether it fit.
func (s *Store) ReserveBatch(n int) bool {
	bytes := int64(n) * s.mem.average
	if !s.evictor.allocate(bytes, s.now) {
		return false
	}
	s.mem.batch += bytes
	return true
}

// ReleaseBatch undoes ReserveBatch.
func (s *Store) ReleaseBatch() {
	if s.mem.batch > 0 {
		s.mem.refund(s.mem.batch)
		s.mem.batch = 0
	}
}
