package pending

import "math"

// FillCache asks the payload cache for the records that have no payload in memory. Call it once per loop iteration.
func (s *Store) FillCache() {
	if s.cfg.Cache != nil {
		s.cfg.Cache.FillFrom(s.evictedFrom())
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
