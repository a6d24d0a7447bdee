package offset

// PartBy returns a separate lane for one partition of a target. When only that partition fails, its records lag behind the rest of
// the topic. With a separate lane, a commit can describe them by one due time instead of listing their offsets. Format ds1 can do
// that only for the partitioner with id 0.
func (t *Tracker) PartBy(lane uint64, part Part, partitioner uint32) uint64 {
	return t.prediction.open.addPartition(partOf{lane, part, partitioner})
}

// PartOf returns the target partition of a lane that came from Part.
func (t *Tracker) PartOf(lane uint64) (Part, bool) {
	if p := t.prediction.open.parts[lane]; p != nil {
		return p.part, true
	}
	return Part{}, false
}

// Divided reports whether callers must give ReadPlaced each record's Placement, the target partitions that it may go to. That is
// so only while a restored commit's offsets are being reread and some failing target partition has its own lane.
func (t *Tracker) Divided() bool {
	return len(t.restored.unread) > 0 && len(t.prediction.open.parts) > 0
}

// Move moves a due record from one lane to another. It does nothing if the record is not in the first lane.
func (t *Tracker) Move(offset, due int64, from, to uint64) {
	t.prediction.open.move(Key{Due: due, Offset: offset}, from, to)
}

// Overtaken counts a completed record as done in its failing target partition's own lane, whose id is part. Call it if the record
// was sent through the lane of the whole target instead. Otherwise commits would count the record as pending.
func (t *Tracker) Overtaken(offset, due int64, part uint64) {
	if k := (Key{Due: due, Offset: offset}); !t.prediction.done.less(k) {
		t.prediction.open.raise(k, part)
	}
}

// addPartition registers a failing target partition, and returns the id of its separate lane.
func (s *openSet) addPartition(p partOf) uint64 {
	id := p.id()
	if s.parts == nil {
		s.parts = map[uint64]*partOf{}
	}
	if s.parts[id] == nil {
		s.parts[id] = &p
	}
	return id
}

func (s *openSet) move(k Key, from, to uint64) {
	l := s.lane(from)
	if l == nil || from == to {
		return
	}
	if !l.keys.remove(k) {
		return
	}
	done := l.done
	s.emptied(l)
	s.n--
	s.insert(k, to, done)
	// If the record is alone in the new lane, that lane takes over the old lane's due-time cutoff. Records that were completed
	// before the move then still count as done.
	if into := s.lane(to); into.keys.len() == 1 {
		into.done = later(into.done, done)
	}
}

// raiseParts counts the completed record k as done in the lane of each failing partition of a target. lane is the id of the whole
// target's lane. Use raiseParts when it is unknown which of the target's partitions the record went to.
func (s *openSet) raiseParts(k Key, lane uint64) {
	for id, p := range s.parts {
		if p.lane == lane {
			s.raise(k, id)
		}
	}
}

// hasOpenPartition reports whether a failing target partition with its own lane has a record that is due and not completed.
func (s *openSet) hasOpenPartition() bool {
	if len(s.parts) == 0 {
		return false
	}
	for _, l := range s.lanes {
		if l.part != nil && l.keys.len() > 0 {
			return true
		}
	}
	return false
}
