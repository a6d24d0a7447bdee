package pending

import "time"

const (
	// A target keeps up if it has acknowledged one record for every keepUpDivisor overdue ones that were read for it, and the last
	// one within keepUpSilence.
	keepUpDivisor = 4
	keepUpSilence = 500 * time.Millisecond
	// That ratio covers the current and the previous throughputPeriod, so that a target that turns slow soon shows.
	throughputPeriod = 400 * time.Millisecond
	// The sender has enough to do with half of the partition's memory share. For all partitions, that is a quarter of the budget.
	sendableDivisor = 2
)

// throughput compares how fast a lane's overdue records are read and delivered. Times are on the boot clock.
type throughput struct {
	current, previous recordCounts
	periodEnd         time.Duration
	deliveredAt       time.Duration
}

type recordCounts struct{ read, delivered int }

func (t *throughput) countRead() { t.current.read++ }

func (t *throughput) countDelivered(boot time.Duration) {
	if boot >= t.periodEnd {
		t.previous = t.current
		t.current = recordCounts{}
		t.periodEnd = boot + throughputPeriod
	}
	t.current.delivered++
	t.deliveredAt = boot
}

func (t *throughput) keepsUp(boot time.Duration) bool {
	read := t.previous.read + t.current.read
	delivered := t.previous.delivered + t.current.delivered
	recent := delivered > 0 && boot-t.deliveredAt < keepUpSilence
	return recent && read > 0 && delivered*keepUpDivisor >= read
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
