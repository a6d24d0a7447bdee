package offset

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
)

// maxParts is how many failing target partitions can have their own due-time cutoff in one offset range of a commit.
const maxParts = 48

// NoKey is the key hash to give for a record without a key.
const NoKey int32 = -1

// Part identifies a partition of a target topic: Index is its number, and Of is the topic's partition count. With the
// partitioner whose id is 0, a record goes to this partition if hash(key) % Of == Index.
type Part struct{ Index, Of int32 }

func (p Part) takes(key int32) bool { return key >= 0 && key%p.Of == p.Index }

// Placement tells which partitions of the target topic a record may go to. It can answer for any partitioner, because a restored
// commit may have been written while another partitioner was configured.
type Placement struct {
	// Partitioner identifies the partitioner that places the record now. It is below 1<<31.
	Partitioner uint32
	// MayTake reports whether the given partitioner would send the record to partition p. It must return true if that is unknown.
	MayTake func(partitioner uint32, p Part) bool
}

// partOf identifies a failing target partition that has its own lane: by its topic's lane, its number and its partitioner.
type partOf struct {
	lane        uint64
	part        Part
	partitioner uint32
}

func (p *partOf) mayTake(lane uint64, at Placement) bool {
	return p.lane == lane && at.MayTake(p.partitioner, p.part)
}

// id returns the id of the partition's own lane, which is the same in every process.
func (p partOf) id() uint64 {
	h := fnv.New64a()
	b := binary.LittleEndian.AppendUint64(nil, p.lane)
	b = binary.LittleEndian.AppendUint32(b, uint32(p.part.Index))
	b = binary.LittleEndian.AppendUint32(b, p.partitioner)
	_, _ = h.Write(binary.LittleEndian.AppendUint32(b, uint32(p.part.Of)))
	return h.Sum64()
}

// needsDS2 reports whether a commit needs metadata format ds2 to name this partition. Format ds1 supports only partitioner 0.
func (p partOf) needsDS2() bool { return p.partitioner != 0 }

// partHorizon is the due-time cutoff of one failing target partition: the records for that partition count as done up to it. If
// the whole target has an earlier cutoff, that one applies instead.
type partHorizon struct {
	partOf
	done Key
}

// Part returns a separate lane for one partition of a target. When only that partition fails, its records lag behind the rest of
// the topic. With a separate lane, a commit can describe them by one due time instead of listing their offsets.
func (t *Tracker) Part(lane uint64, part Part) uint64 { return t.PartBy(lane, part, 0) }

// PartBy is like Part, but takes the partitioner's id. The older commit format, ds1, supports only id 0. With any other id, it
// still has to list the target partition's pending records by offset.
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

// boundOf returns the due-time cutoff that decides whether a record counts as done. That is its lane's cutoff, unless the record
// may go to a failing target partition that has an earlier one.
func (s *segment) boundOf(lane uint64, at Placement) Key {
	bound := s.bound(lane)
	for _, p := range s.parts {
		if p.mayTake(lane, at) {
			bound = earlier(bound, p.done)
		}
	}
	return bound
}

func (s *segment) namesPartitioners() bool { return slices.ContainsFunc(s.parts, partHorizon.needsDS2) }
