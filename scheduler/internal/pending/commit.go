package pending

import (
	"delay-scheduler/bucket"
	"delay-scheduler/offset"
)

// EncodeWith returns the commit for a transaction with those records in flight, and whether it has
// room for every completion. The store is not changed.
func (s *Store) EncodeWith(batch []bucket.Entry, limit int) (offset.Encoded, bool) {
	return s.offsets.EncodeWhole(limit, func() {
		for i := range batch {
			e := &batch[i]
			l := s.Lane(e.Lane)
			s.offsets.Assume(e.Offset, l.trackedDue(e.Due), l.hash)
			s.overtake(l, e)
		}
	})
}

// overtake tells the completed set of a delivery to a target partition for which earlier records
// may still wait in an isolated lane. Released records of all targets share one lane there.
func (s *Store) overtake(l *Lane, e *bucket.Entry) {
	for _, other := range s.due.lanes.isolated {
		if other != l && (other.isPartOf(l) || other.released && l.released) &&
			e.Message.Place(other.Partitioner, l.Target).In(other.Part, e.Message.Key()) {
			s.offsets.Overtaken(e.Offset, l.trackedDue(e.Due), other.hash)
		}
	}
}
