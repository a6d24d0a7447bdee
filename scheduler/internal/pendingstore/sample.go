package pendingstore

import (
	"math"

	"delay-scheduler/bucket"
)

// SampleDue calls visit for the indexed records that are due from first to last, and are not cancelled. It reads about limit
// entries at most, and returns how many it read and whether those were all.
func (s *Store) SampleDue(first, last int64, limit int, visit func(bucket.Key)) (read int, all bool) {
	const second = 1000
	if last > math.MaxInt64-second {
		return 0, false
	}
	all = s.index.Sample(bucket.Sampler{
		From: first - first%second, To: last - last%second + second, Limit: limit,
		Record: func(e bucket.Entry, _ int) {
			read++
			inRange := first <= e.Due && e.Due <= last
			if inRange && !s.cancelled(e.Offset) {
				visit(e.Key())
			}
		},
	})
	return read, all
}
