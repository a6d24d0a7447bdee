package offset

// idleLanes is how many empty lanes are kept, so that a target with little traffic does not need a new lane for each record.
const idleLanes = 64

// lane holds one target's open records: those that have fallen due and are not completed.
type lane struct {
	id   uint64
	keys keySet
	// done is the latest record, in due order, that the lane has completed above the watermark. In a newly created lane
	// it is only an upper bound.
	done    Key
	saved   Key      // a backup of the field done, which Tracker.EncodeWhole changes while it builds a commit
	leading *leading // the lane's first records, if an open transaction completes them; set only while EncodeWhole builds a commit
	// pinned keeps the lane even while it is empty, so that the field done is not forgotten. It is set for the lanes of a
	// restored commit while the partition is read again.
	pinned bool
	part   *partOf // nil unless the lane is for a single failing partition of its target
}

// openSet holds, by lane, the open records: those that have fallen due and are not completed.
type openSet struct {
	lanes map[uint64]*lane
	last  *lane // caches the last lookup
	n     int
	idle  int                // the number of empty lanes that may be dropped (see lane.pinned)
	parts map[uint64]*partOf // the failing target partitions that have their own lanes, by lane id
	pool  []*lane            // dropped lanes, for reuse
}

func (s *openSet) len() int { return s.n }

func (s *openSet) lane(id uint64) *lane {
	if s.last != nil && s.last.id == id {
		return s.last
	}
	l := s.lanes[id]
	if l != nil {
		s.last = l
	}
	return l
}

// insert adds a record to the lane with the given id, and reports whether the record was new. If the lane has to be created, the
// argument done becomes its latest completed record.
func (s *openSet) insert(k Key, id uint64, done Key) bool {
	l := s.lane(id)
	if l == nil {
		l = s.make(id, done)
	}
	if !l.keys.insert(k) {
		return false
	}
	s.n++
	if l.keys.len() == 1 && !l.pinned {
		s.idle--
	}
	return true
}

func (s *openSet) make(id uint64, done Key) *lane {
	var l *lane
	if n := len(s.pool) - 1; n >= 0 {
		l = s.pool[n]
		s.pool = s.pool[:n]
	} else {
		l = new(lane)
	}
	l.id = id
	l.done = done
	l.part = s.parts[id]
	if s.lanes == nil {
		s.lanes = make(map[uint64]*lane)
	}
	s.lanes[id] = l
	s.last = l
	s.idle++
	return l
}

// complete removes a record from its lane and notes it as completed in lane.done. It reports whether the set had the record.
func (s *openSet) complete(k Key, id uint64) bool {
	l := s.take(k, id)
	if l == nil {
		return false
	}
	s.n--
	s.raiseLane(l, k)
	s.emptied(l)
	return true
}

// discard removes a record from its lane without noting it as completed.
func (s *openSet) discard(k Key, id uint64) {
	if l := s.lane(id); l != nil && l.keys.remove(k) {
		s.n--
		s.emptied(l)
	}
}

// take removes the record k from its lane, and returns that lane or nil. The caller must update the set's counts of records and
// of empty lanes.
func (s *openSet) take(k Key, id uint64) *lane {
	if l := s.lane(id); l != nil && l.keys.remove(k) {
		return l
	}
	return s.search(k)
}

func (s *openSet) emptied(l *lane) {
	if l.keys.len() == 0 && !l.pinned {
		s.idle++
		if s.idle > idleLanes {
			s.dropIdle()
		}
	}
}

// raiseLane notes that l has completed the record k, by advancing l.done. If l is the lane of a single target partition, the
// lane of the whole target is advanced too.
func (s *openSet) raiseLane(l *lane, k Key) {
	l.done = later(l.done, k)
	if l.part != nil {
		s.raise(k, l.part.lane)
	}
}

// search removes a key from whichever lane has it. It is needed only if the caller gave the wrong lane; the
// record would otherwise stay pending for ever.
func (s *openSet) search(k Key) *lane {
	for _, l := range s.lanes {
		if l.keys.remove(k) {
			return l
		}
	}
	return nil
}

// raise advances a lane's latest completed record (lane.done) to k, if the lane exists. Use it for a record that was never in the
// lane.
func (s *openSet) raise(k Key, id uint64) {
	if l := s.lane(id); l != nil {
		s.raiseLane(l, k)
	}
}

func (s *openSet) dropIdle() {
	for id, l := range s.lanes {
		if l.keys.len() > 0 || l.pinned {
			continue
		}
		delete(s.lanes, id)
		if len(s.pool) < idleLanes {
			s.pool = append(s.pool, l)
		}
	}
	s.idle = 0
	s.last = nil
}

// pin creates the lane with the given id if it is missing. The new lane has completed nothing, and is kept even while empty until
// unpin is called.
func (s *openSet) pin(id uint64) {
	if s.lane(id) == nil {
		s.make(id, noKey).pinned = true
		s.idle--
	}
}

func (s *openSet) unpin() {
	for _, l := range s.lanes {
		l.pinned = false
	}
	s.dropIdle()
}

// bytes returns the set's memory use, including the empty lanes that it keeps for reuse.
func (s *openSet) bytes() int64 {
	var sum int64
	for _, l := range s.lanes {
		sum += laneBytes + entryBytes + l.keys.bytes()
	}
	for _, l := range s.pool {
		sum += laneBytes + l.keys.bytes()
	}
	return sum + int64(len(s.parts))*(entryBytes+partBytes)
}
