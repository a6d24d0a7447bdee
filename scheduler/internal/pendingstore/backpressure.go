package pendingstore

import "time"

const (
	// MaxSlowdown is how many times as long reading may take because it waits for the sender. It bounds how much later a record at
	// the end of the log is found. The reader does not wait at all for targets that are slower than that.
	MaxSlowdown = 4
	// A target that has acknowledged nothing for keepUpSilence does not keep up.
	keepUpSilence = 500 * time.Millisecond
	// ratePeriod is how long a lane's current rate is measured.
	ratePeriod = 400 * time.Millisecond
	// The sender has enough to do with half of the partition's memory share. For all partitions, that is a quarter of the budget.
	sendableDivisor = 2
)

// deliveryRate measures a lane's acknowledged records per second, one ratePeriod at a time. Times are on the boot clock.
type deliveryRate struct {
	last        float64 // in the last period; 0 during the first
	records     int     // in the current period
	began       time.Duration
	deliveredAt time.Duration
}

// resume begins a new measurement if the lane has been idle, because that time says nothing about its target.
func (r *deliveryRate) resume(boot time.Duration) {
	if r.deliveredAt == 0 || boot-r.deliveredAt >= keepUpSilence {
		*r = deliveryRate{began: boot}
	}
}

func (r *deliveryRate) count(boot time.Duration) {
	if elapsed := boot - r.began; elapsed >= ratePeriod {
		*r = deliveryRate{last: float64(r.records) / elapsed.Seconds(), began: boot}
	}
	r.records++
	r.deliveredAt = boot
}

func (r *deliveryRate) perSecond(boot time.Duration) float64 {
	switch {
	case r.records == 0, boot-r.deliveredAt >= keepUpSilence:
		return 0
	case r.last > 0:
		return r.last
	}
	return float64(r.records) / (boot - r.began).Seconds()
}

// sendRate returns how fast a lane's target accepts records, or 0 if the reader must not wait for it.
func (b *backlog) sendRate(l *Lane) float64 {
	if l.slow(b.boot) {
		return 0
	}
	return l.delivery.perSecond(b.boot)
}

// SenderKeepsUp reports whether due records wait for targets that keep up with the reader, and the boot time at which to ask
// again. readRate is how many records the reader takes in a second if it does not wait.
func (s *Store) SenderKeepsUp(readRate float64) (until time.Duration, ok bool) {
	until = s.due.boot + keepUpSilence
	all := 0.0
	for _, l := range s.due.active {
		if rate := s.due.sendRate(l); rate > 0 {
			all += rate
			until = min(until, l.delivery.deliveredAt+keepUpSilence)
		}
	}
	return until, all > 0 && all*MaxSlowdown >= readRate
}

// SenderIsBusy reports whether so many due records wait for such targets that reading more would only fill the memory.
func (s *Store) SenderIsBusy() bool {
	sendable := 0
	for _, l := range s.due.active {
		if s.due.sendRate(l) > 0 {
			sendable += l.Waiting()
		}
	}
	enough := s.mem.account.Share() / sendableDivisor
	if int64(sendable)*s.mem.average > enough {
		return true
	}
	inIndex := sendable >= s.cfg.Scale.Of(largeBacklog) // Pop has left the other due records there.
	return inIndex && s.mem.account.Used()-s.mem.headroom-s.mem.batch > enough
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
