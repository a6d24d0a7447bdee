package pendingstore

import (
	"hash/maphash"
	"slices"
)

const (
	// nameShards is the number of shards of the name index. With millions of names, rehashing one takes about a millisecond.
	nameShards     = 256
	nameSlotBytes  = 20
	nameShardBytes = 32
	// A shard is rehashed when it is maxLoad percent full, and is newLoad percent full afterwards.
	maxLoad, newLoad = 87, 72
	minNameSlots     = 2
	purgeChunk       = 1 << 14 // the slots that purge visits in one call
)

// nameIndex maps a delay-name to the offset of the last record that had it. An entry is valid only while that record is pending;
// invalid entries stay until their shard is rehashed. The zero value is empty.
//
// Names are stored as 80-bit hashes, and 8 more hash bits pick the shard. If names are per key, the hash also covers the record's
// key. Random seeds keep a producer from forcing collisions.
type nameIndex struct {
	seeds [4]maphash.Seed
	base  int64 // slots store offsets relative to this one
	// hasPerKey and hasPerPartition say which kinds of name were ever added, so that a lookup can skip the other kind.
	hasPerKey, hasPerPartition bool

	shards  []nameShard
	entries int
	slots   int
	purging int // shards that the current purge has not reached
}

type nameShard struct {
	slots []nameSlot
	used  int
}

type nameHash [5]uint16

// nameSlot is a slot of the hash table of delay-names. It stores a record's offset minus nameIndex.base plus 1, so that zero means
// a free slot. That number is split into the fields high and low to avoid struct padding.
type nameSlot struct {
	hash nameHash
	high uint16
	low  uint32
	key  uint32 // the hash of the record's key
}

// maxSlotOffset is the most that a slot's 48 bits can store. No process reads so many offsets of one partition.
const maxSlotOffset = 1<<48 - 1

// holder identifies the latest record that had a given delay-name.
type holder struct {
	offset  int64 // the record's offset, or noOffset if no record had the name
	sameKey bool
}

func (x *nameIndex) holderIn(s *nameSlot, key uint32) holder {
	if s.free() {
		return holder{offset: noOffset}
	}
	return holder{x.base + (int64(s.high)<<32 | int64(s.low)) - 1, s.key == key}
}

func (s *nameSlot) free() bool { return s.low == 0 && s.high == 0 }

func (x *nameIndex) bytes() int64 {
	return int64(len(x.shards))*nameShardBytes + int64(x.slots)*nameSlotBytes
}

func (x *nameIndex) locate(name Name, perKey bool) (_ *nameShard, _ nameHash, key uint32) {
	a := maphash.Bytes(x.seeds[0], name.Name)
	b := maphash.Bytes(x.seeds[1], name.Name)
	k := maphash.Bytes(x.seeds[2], name.Key)
	if perKey {
		a ^= k
		b ^= maphash.Bytes(x.seeds[3], name.Key)
	}
	return &x.shards[(b>>32)%nameShards], nameHash{uint16(a), uint16(a >> 16), uint16(a >> 32), uint16(a >> 48), uint16(b)}, uint32(k)
}

// get returns the latest record with this name. It searches the per-key names if perKey is true, and otherwise the per-partition
// names, regardless of name.PerKey.
func (x *nameIndex) get(name Name, perKey bool) holder {
	if x.entries == 0 || perKey && !x.hasPerKey || !perKey && !x.hasPerPartition {
		return holder{offset: noOffset}
	}
	shard, hash, key := x.locate(name, perKey)
	if shard.used == 0 {
		return holder{offset: noOffset}
	}
	return x.holderIn(shard.find(hash), key)
}

// swap assigns a name to the record at offset, and returns the record that had the name before. Per-key and per-partition names are
// kept apart, and swap looks only at the kind that name.PerKey selects.
func (x *nameIndex) swap(name Name, offset int64, pending func(int64) bool) (previous holder) {
	if x.shards == nil {
		x.base = max(offset-maxSlotOffset/2, 0)
		x.shards = make([]nameShard, nameShards)
		for i := range x.seeds {
			x.seeds[i] = maphash.MakeSeed()
		}
	}
	x.hasPerKey = x.hasPerKey || name.PerKey
	x.hasPerPartition = x.hasPerPartition || !name.PerKey
	shard, hash, key := x.locate(name, name.PerKey)
	if (shard.used+1)*100 > len(shard.slots)*maxLoad && (shard.used == 0 || shard.find(hash).free()) {
		x.rehash(shard, 1, pending)
	}
	slot := shard.find(hash)
	previous = x.holderIn(slot, key)
	if previous.offset == noOffset {
		shard.used++
		x.entries++
	}
	stored := min(offset-x.base+1, maxSlotOffset)
	*slot = nameSlot{hash, uint16(stored >> 32), uint32(stored), key}
	return previous
}

// find returns the slot that has a hash, or the free one where it belongs.
func (s *nameShard) find(hash nameHash) *nameSlot {
	for i := int((uint64(hash[0]) | uint64(hash[1])<<16) * uint64(len(s.slots)) >> 32); ; i++ {
		if i == len(s.slots) {
			i = 0
		}
		if slot := &s.slots[i]; slot.free() || slot.hash == hash {
			return slot
		}
	}
}

// rehash drops a shard's names of records that are no longer pending, and resizes it with space for extra more names. If extra is
// 0, the shard never grows.
func (x *nameIndex) rehash(shard *nameShard, extra int, pending func(int64) bool) {
	x.entries -= shard.used
	x.slots -= len(shard.slots)
	before := len(shard.slots)
	valid := slices.DeleteFunc(shard.slots, func(s nameSlot) bool { return s.free() || !pending(x.holderIn(&s, 0).offset) })
	*shard = nameShard{used: len(valid)}
	if n := len(valid) + extra; n > 0 {
		size := n*100/newLoad + minNameSlots
		if extra == 0 {
			size = min(size, before)
		}
		slots := slices.Grow([]nameSlot(nil), size)
		shard.slots = slots[:cap(slots)]
	}
	for _, s := range valid {
		*shard.find(s.hash) = s
	}
	x.entries += shard.used
	x.slots += len(shard.slots)
}

// beginPurge starts removing the names of records that are no longer pending. Later calls of purge do the work.
func (x *nameIndex) beginPurge() { x.purging = len(x.shards) }

// purge rehashes the next few shards after beginPurge, about the given number of slots in each call.
func (x *nameIndex) purge(slots int, pending func(int64) bool) {
	for seen := 0; x.purging > 0 && seen < slots; {
		x.purging--
		seen += len(x.shards[x.purging].slots)
		x.rehash(&x.shards[x.purging], 0, pending)
	}
}
