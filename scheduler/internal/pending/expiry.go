package pending

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// The search for expired records in slow lanes runs at most every expiryInterval. After a long search it waits
// expiryPace for each record visited, which keeps it below about 1% of a processor.
const (
	expiryInterval = time.Second
	expiryPace     = 10 * time.Microsecond
)

// expiry is a store's state for records with a deadline. With exact progress, a record that cannot be sent in time moves
// to a lane of its own for the DLQ. A prediction needs it to leave in due order, through its target's lane.
type expiry struct {
	seen       bool          // a record had a deadline
	nextSearch time.Duration // boot time
	// indexedUntil is the latest due time of the records that are due too late, but were indexed under the prediction.
	indexedUntil int64
}

// HasExpiry reports whether a pending record may have a deadline in its headers.
func (s *Store) HasExpiry() bool { return s.expiry.seen }

// MissedExpiry reports whether the store has records that wait for their due time only because they were read before
// progress became exact. The index cannot be searched for them, so the caller must read the partition again.
func (s *Store) MissedExpiry() bool { return s.expiry.indexedUntil > s.now && !s.offsets.Ordered() }

func (s *Store) expiredLane() *Lane {
	return s.due.lanes.get(laneName{Target: s.cfg.DLQ, DLQ: true, expired: true})
}

// expireOnRead returns the lane, the due time and the refusal of a new record that is due after its deadline.
func (s *Store) expireOnRead(l *Lane, offset int64, req *delay.Request) (*Lane, int64, *delay.Refusal) {
	if s.offsets.Ordered() {
		s.expiry.indexedUntil = max(s.expiry.indexedUntil, req.Due)
		return l, req.Due, nil
	}
	s.offsets.MarkExpired(offset, req.Due)
	s.due.lanes.removeIfEmpty(l)
	// It is due now rather than at 0, so that the read barrier applies every cancel that Kafka has by now.
	return s.expiredLane(), s.now, req.Expired()
}

// ExpireWaiting moves the records that have expired in paused, limited or failing lanes to the DLQ's lane. It finds only
// those whose payloads are in memory. The others expire when their turn comes.
func (s *Store) ExpireWaiting(rules *delay.Rules) {
	b := &s.due
	if !s.expiry.seen || b.boot < s.expiry.nextSearch || s.offsets.Ordered() {
		return
	}
	var moved []bucket.Entry
	visited := 0
	for _, l := range b.active {
		if l.DLQ || l.queued() == 0 || !l.slow(b.boot) {
			continue
		}
		move := func(e bucket.Entry) bool {
			if at := e.Message.Expires(); at == 0 || s.now <= at || e.Message.Refused() {
				return false
			}
			to := s.expiredLane()
			l.pending, l.due = l.pending-1, l.due-1
			to.pending, to.due = to.pending+1, to.due+1
			s.SetMessage(&e, e.Message.Expired(rules, e.Due))
			e.Lane = to.id
			moved = append(moved, e)
			return true
		}
		visited += l.Ready() + len(l.evicted.tail)
		l.ready.deleteFunc(move)
		l.evicted.tail = slices.DeleteFunc(l.evicted.tail, move)
		b.lanes.removeIfEmpty(l)
	}
	if len(moved) > 0 {
		b.insert(s.expiredLane(), moved)
	}
	s.expiry.nextSearch = b.boot + max(expiryInterval, time.Duration(visited)*expiryPace)
}
