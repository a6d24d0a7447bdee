package sourcelog

import (
	"hash/maphash"
	"iter"
)

// Name is a record's hashed delay-name and key; the zero Name means no delay-name. A record cancels or replaces an earlier record
// that has the same delay-name and key. The keys may differ only if both records were read with sources[].names: partition.
type Name struct {
	alone, withKey nameHash
	perKey         bool
}

// nameHash has 128 bits and random seeds, so no producer can make two names collide.
type nameHash [2]uint64

var seeds = [4]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed(), maphash.MakeSeed(), maphash.MakeSeed()}

func newName(name, key []byte, perKey bool) Name {
	alone := nameHash{maphash.Bytes(seeds[0], name), maphash.Bytes(seeds[1], name)}
	return Name{alone, nameHash{alone[0] ^ maphash.Bytes(seeds[2], key), alone[1] ^ maphash.Bytes(seeds[3], key)}, perKey}
}

// Name returns a Name that is made from the original offset and timestamp, so a record and all its copies share it. It never
// equals the Name of a delay-name header.
func (o Origin) Name() Name {
	return Name{withKey: nameHash{uint64(o.Offset), uint64(o.Timestamp)}, perKey: true}
}

// Unscoped returns n without the record's key, so that records with the same delay-name get equal results.
func (n Name) Unscoped() Name { return Name{alone: n.alone} }

func (n Name) inScope() nameHash {
	if n.perKey {
		return n.withKey
	}
	return n.alone
}

// Names maps each name to the offset of the last record that had it. The zero value is empty.
type Names struct{ holders map[nameHash]holder }

type holder struct {
	offset  int64
	withKey uint64
}

// Len returns the number of names.
func (n *Names) Len() int { return len(n.holders) }

// Set notes that the record at the offset has the name. It does nothing for the zero Name.
func (n *Names) Set(name Name, at int64) {
	if name == (Name{}) {
		return
	}
	if n.holders == nil {
		n.holders = map[nameHash]holder{}
	}
	n.holders[name.inScope()] = holder{at, name.withKey[0]}
}

// Holders yields the offsets of the records that a new record with this name would cancel or replace. There are at most two: one
// that was read with sources[].names: key, and one that was read with names: partition.
func (n *Names) Holders(name Name) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for _, hash := range [...]nameHash{name.withKey, name.alone} {
			if h, found := n.reached(name, hash); found && !yield(h.offset) {
				return
			}
		}
	}
}

// End removes the entries of the records that a new record with this name cancels or replaces, and calls ended with each offset.
func (n *Names) End(name Name, ended func(at int64)) {
	for _, hash := range [...]nameHash{name.withKey, name.alone} {
		if h, found := n.reached(name, hash); found {
			delete(n.holders, hash)
			ended(h.offset)
		}
	}
}

func (n *Names) reached(name Name, hash nameHash) (holder, bool) {
	h, found := n.holders[hash]
	return h, found && name != Name{} && (!name.perKey || h.withKey == name.withKey[0])
}

// Remove removes a name if the record at the offset has it.
func (n *Names) Remove(name Name, at int64) {
	if h, found := n.holders[name.inScope()]; found && h.offset == at {
		delete(n.holders, name.inScope())
	}
}

// RemoveFunc removes the names of the records for whose offsets gone returns true.
func (n *Names) RemoveFunc(gone func(at int64) bool) {
	for hash, h := range n.holders {
		if gone(h.offset) {
			delete(n.holders, hash)
		}
	}
}
