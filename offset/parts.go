package offset

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
)

// maxParts is how many partitions have horizons of their own in one segment.
const maxParts = 48

// NoKey is the hash to give for a record without a key.
const NoKey int32 = -1

// Part is one partition of a target that has so many. Under the partitioner 0 it has the records
// whose keys have a hash that leaves Index when it is divided by Of.
type Part struct{ Index, Of int32 }

func (p Part) takes(key int32) bool { return key >= 0 && key%p.Of == p.Index }

// Placement says to which partitions of its target a record goes. A commit names the partitioner
// of each partition's horizon, so the horizon keeps its meaning when the partitioner is changed.
type Placement struct {
	// Partitioner is the one that places the record now. It is below 1<<31.
	Partitioner uint32
	// MayTake reports whether a partitioner sends the record to a partition. It must be true if
	// that is not known.
	MayTake func(partitioner uint32, p Part) bool
}

// partOf is a partition of the target that has a lane.
type partOf struct {
	lane        uint64
	part        Part
	partitioner uint32
}

func (p *partOf) mayTake(lane uint64, at Placement) bool {
	return p.lane == lane && at.MayTake(p.partitioner, p.part)
}

// id names the lane of the partition, the same in every process.
func (p partOf) id() uint64 {
	h := fnv.New64a()
	b := binary.LittleEndian.AppendUint64(nil, p.lane)
	b = binary.LittleEndian.AppendUint32(b, uint32(p.part.Index))
	b = binary.LittleEndian.AppendUint32(b, p.partitioner)
	_, _ = h.Write(binary.LittleEndian.AppendUint32(b, uint32(p.part.Of)))
	return h.Sum64()
}

// partHorizon is the horizon of one partition of a lane, as far as that of the lane goes.
type partHorizon struct {
	partOf
	done Key
}

// Part gives the name of a lane for one partition of a target's lane. While records for it
// wait and others for the target do not, they lag behind by themselves: given that lane,
// they need not be named one by one.
func (t *Tracker) Part(lane uint64, part Part) uint64 { return t.PartBy(lane, part, 0) }

// PartBy is Part for any partitioner. DS1 has horizons only for partitions of the partitioner 0,
// and lists the records of others one by one.
func (t *Tracker) PartBy(lane uint64, part Part, partitioner uint32) uint64 {
	p := partOf{lane, part, partitioner}
	id := p.id()
	if t.open.parts == nil {
		t.open.parts = map[uint64]*partOf{}
	}
	if t.open.parts[id] == nil {
		t.open.parts[id] = &p
	}
	return id
}

// PartOf says which partition a lane was named for by Part.
func (t *Tracker) PartOf(lane uint64) (Part, bool) {
	if p := t.open.parts[lane]; p != nil {
		return p.part, true
	}
	return Part{}, false
}

// Divided says that its placement matters for a record that is read now.
func (t *Tracker) Divided() bool { return len(t.old) > 0 && len(t.open.parts) > 0 }

// Move says that a record that has left the index belongs to another lane from now on.
// Without effect on one that is not in the lane from.
func (t *Tracker) Move(offset, due int64, from, to uint64) {
	k := Key{Due: due, Offset: offset}
	l := t.open.lane(from)
	if l == nil || from == to || !l.keys.remove(k) {
		return
	}
	done := l.done
	t.open.emptied(l)
	t.open.n--
	t.open.insert(k, to, done)
	// What was completed of the partition before is known to the lane that it came from.
	if into := t.open.lane(to); into.keys.len() == 1 {
		into.done = later(into.done, done)
	}
}

// Overtaken says that a record for a partition was completed in its target's lane while
// others may wait in that of the partition.
func (t *Tracker) Overtaken(offset, due int64, part uint64) {
	if k := (Key{Due: due, Offset: offset}); !t.done.less(k) {
		t.open.raise(k, part)
	}
}

// raiseParts says that a record of the target was completed, and not of which partition.
func (s *openSet) raiseParts(k Key, lane uint64) {
	for id, p := range s.parts {
		if p.lane == lane {
			s.raise(k, id)
		}
	}
}

// passed says the same of a record that is found done after a restart.
func (t *Tracker) passed(k Key, lane uint64, at Placement) {
	for id, p := range t.open.parts {
		if p.mayTake(lane, at) && !t.done.less(k) {
			t.open.raise(k, id)
		}
	}
}

// within says in which lane a record of a target is that has left the index: that of its
// partition, if a former owner has told that apart under the same partitioner.
func (t *Tracker) within(lane uint64, at Placement) uint64 {
	for _, seg := range t.old {
		for _, p := range seg.parts {
			if p.partitioner == at.Partitioner && p.mayTake(lane, at) {
				return t.PartBy(lane, p.part, p.partitioner)
			}
		}
	}
	return lane
}

// boundOf is the horizon that counts for a record: that of its lane, or of its partition if
// that lags behind.
func (s *segment) boundOf(lane uint64, at Placement) Key {
	bound := s.bound(lane)
	for _, p := range s.parts {
		if p.mayTake(lane, at) {
			bound = earlier(bound, p.done)
		}
	}
	return bound
}

// divided says that something is open in the lane of a partition.
func (s *openSet) divided() bool {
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

// needsDS2 reports whether a reader of ds1 would apply the horizon to the wrong records.
func (p partOf) needsDS2() bool { return p.partitioner != 0 }

func (s *segment) namesPartitioners() bool { return slices.ContainsFunc(s.parts, partHorizon.needsDS2) }
