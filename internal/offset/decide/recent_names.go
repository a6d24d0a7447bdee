package decide

import "hash/maphash"

// recentNameCount is how many of the latest cancelled or replaced delay-names are remembered, at least. Few suffice, because a
// carried copy that races with a cancel is near that cancel in the log.
const recentNameCount = 1 << 10

var (
	nameSeed = maphash.MakeSeed()
	keySeed  = maphash.MakeSeed()
)

// Name is the value of a delay-name or delay-cancel header, with the record's key. A record cancels or replaces an earlier one with
// the same name if their keys are equal, or if neither name has PerKey set.
type Name struct {
	Name, Key []byte // Name is nil if the record has none
	PerKey    bool
}

// Hashes returns two hashes of a delay-name. The first covers the name and the record's key. The second covers the name alone,
// unless names are per key. A record cancels or replaces an earlier one if they have either hash in common.
func (name Name) Hashes() [2]uint64 {
	alone := maphash.Bytes(nameSeed, name.Name)
	withKey := alone ^ maphash.Bytes(keySeed, name.Key)
	if name.PerKey {
		return [2]uint64{withKey, withKey}
	}
	return [2]uint64{withKey, alone}
}

// recentNames remembers the most recently cancelled or replaced delay-names. A copy of a record can reach the log after that
// record's cancel, and must be rejected. If Kafka has deleted the original, only the name shows this. The zero value is empty.
type recentNames struct {
	newer, older map[uint64]int64 // offset of the latest cancel or replacement, by each hash of its name
}

func (r *recentNames) add(name Name, at int64) {
	if r.newer == nil || len(r.newer) >= 2*recentNameCount {
		r.older = r.newer
		r.newer = map[uint64]int64{}
	}
	for _, hash := range name.Hashes() {
		r.newer[hash] = at
	}
}

// usedAfter reports whether a record after offset at has replaced or cancelled the record with this name.
func (r *recentNames) usedAfter(name Name, at int64) bool {
	h := name.Hashes()
	return max(r.newer[h[0]], r.older[h[0]], r.newer[h[1]], r.older[h[1]]) > at
}
