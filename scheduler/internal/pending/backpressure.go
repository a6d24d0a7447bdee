package pending

import (
	"math"
	"time"
)

const (
	// A target keeps up if it has acknowledged one record for every keepUpDivisor overdue ones that were read for it, and the last
	// one within keepUpSilence.
	keepUpDivisor = 4
	keepUpSilence = 500 * time.Millisecond
	// throughputWindow is about how many records that ratio covers. It is several times what one response can acknowledge.
	throughputWindow = 1 << 16
	// ratePeriod is how long a lane's current rate is measured. It shows a target that turns slow long before that ratio does.
	ratePeriod = 400 * time.Millisecond
	// The sender has enough to do with half of the partition's memory share. For all partitions, that is a quarter of the budget.
	sendableDivisor = 2
)

// throughput compares how fast a lane's overdue records are read and delivered, since it last had no due record.
type throughput struct {
	read, delivered int
	deliveredAt     time.Duration // boot time
	rate            deliveryRate
}

// deliveryRate measures acknowledged records per second, one ratePeriod at a time.
type deliveryRate struct {
	perSecond float64       // in the last period; infinite during the first
	records   int           // in the current period
	began     time.Duration // boot time
}

func (r *deliveryRate) count(boot time.Duration) {
	elapsed := boot - r.began
	switch {
	case r.records == 0:
		*r = deliveryRate{perSecond: math.Inf(1), began: boot}
	case elapsed >= ratePeriod:
		*r = deliveryRate{perSecond: float64(r.records) / elapsed.Seconds(), began: boot}
	}
	r.records++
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
	t.rate.count(boot)
}

func (t *throughput) keepsUp(boot time.Duration) bool {
	recent := t.delivered > 0 && boot-t.deliveredAt < keepUpSilence
	return recent && t.delivered*keepUpDivisor >= t.read
}

// SenderIsBusy reports whether so many due records wait for targets that keep up, that reading more would only fill the memory.
// readRate is how many records the reader takes in a second if it does not wait.
func (s *Store) SenderIsBusy(readRate float64) bool {
	sendable := 0
	sendRate := 0.0
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) && l.throughput.keepsUp(s.due.boot) {
			sendable += l.Waiting()
			sendRate += l.throughput.rate.perSecond
		}
	}
	if sendRate*keepUpDivisor < readRate {
		return false
	}
	enough := s.mem.account.Share() / sendableDivisor
	if sendable >= largeBacklog { // Pop has left the other due records in the index.
		return s.mem.account.Used()-s.mem.headroom > enough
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
