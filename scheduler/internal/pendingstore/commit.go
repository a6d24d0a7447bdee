package pendingstore

import (
	"delay-scheduler/bucket"
	"delay-scheduler/internal/offset"
)

// EncodeWith returns the commit that would apply once batch is delivered, for use in the batch's transaction. It reports whether
// all completed records fit in limit characters of metadata. The store is not changed.
func (s *Store) EncodeWith(batch []bucket.Entry, limit int) (offset.Encoded, bool) {
	return s.offsets.EncodeWhole(limit, func() {
		for i := range batch {
			e := &batch[i]
			l := s.Lane(e.Lane)
			s.offsets.Assume(e.Offset, l.trackedDue(e.Due), l.hash)
			s.router.overtake(l, e)
		}
	})
}
