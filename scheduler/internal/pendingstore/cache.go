package pendingstore

import "math"

// FillCache asks the payload cache for the records that have no payload in memory, if one of them is due by a time. Call it once
// per loop iteration.
func (s *Store) FillCache(dueBy int64) {
	if s.cfg.Cache == nil {
		return
	}
	if from := s.evictedFrom(); from <= dueBy {
		s.cfg.Cache.FillFrom(from)
	}
}

// evictedFrom returns the due time from which records may have no payload in memory.
func (s *Store) evictedFrom() int64 {
	for _, l := range s.due.active {
		if l.evicted.keys.Len() > 0 {
			return 0
		}
	}
	from := int64(math.MaxInt64)
	if due, ok := s.index.FarDue(); ok {
		from = due
	}
	if due, ok := s.index.PausedDue(); ok {
		from = min(from, due)
	}
	return from
}
