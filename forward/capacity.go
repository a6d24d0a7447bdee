package forward

// capacity divides the limit on bytes in flight among the lanes. Each lane is guaranteed a minimum, and the rest is shared. A
// lane may take shared bytes only while twice as many stay free, and may use at most a quarter of the limit in all. So n busy
// lanes get about 3/4/(n+2) of the limit each, and an unresponsive target can never take everything.
//
// If only one lane is active, it may take half of the limit. With a quarter, a burst would be 25% slower, because the lane could
// not keep five batches in flight for each of a dozen partitions.
//
// With transactions, the only active lane may take all shared bytes. Its records keep their capacity until the commit, and an
// unresponsive target delays the whole transaction anyway.
//
// A lane with nothing in flight may always send one record, however large. The total therefore exceeds
// the limit by at most one record for each active lane.
type capacity struct {
	minimum int64 // guaranteed to each lane: limit / 4 / Options.MaxLanes
	perLane int64 // maximum for a lane while others are active: limit / 4
	alone   int64 // maximum for the only active lane
	shared  int64 // the limit minus all lanes' minimums

	used   int64
	excess int64 // bytes that the lanes use above their minimums
}

func newCapacity(limit int64, lanes int) capacity {
	minimum := limit / 4 / int64(lanes)
	return capacity{minimum: minimum, perLane: limit / 4, alone: limit / 4 * 2, shared: limit - minimum*int64(lanes)}
}

// fits reports whether a lane that has used bytes in flight may send n more.
func (r *capacity) fits(used, n int64) bool {
	if used == 0 {
		return true
	}
	after := used + n
	if r.used <= used {
		return after <= r.alone
	}
	if after > r.perLane {
		return false
	}
	over := r.over(after)
	left := r.shared - (r.excess - r.over(used) + over)
	return over == 0 || 2*over <= left
}

func (r *capacity) over(used int64) int64 { return max(used-r.minimum, 0) }

func (r *capacity) add(used *int64, n int64) {
	r.excess -= r.over(*used)
	*used += n
	r.excess += r.over(*used)
	r.used += n
}

// quantum returns how many bytes should be free before a waiting port is woken. Waking the port for each single record
// would cost more than sending the record. first is the size of the port's first waiting record, and asked is the total
// size of its waiting records.
func (r *capacity) quantum(first, asked int64) int64 {
	return max(first, min(asked, max(r.minimum, (r.shared-r.excess)/3)/4))
}
