package delay

import "encoding/binary"

// Part is one partition of a topic that has so many. The zero value is none.
type Part struct{ Index, Of int32 }

// Takes says whether records go there whose key has this hash, under Murmur2.
func (p Part) Takes(hash int32) bool { return hash >= 0 && hash%p.Of == p.Index }

// KeyHash is what a Java producer chooses the partition of a key by: its remainder when it
// is divided by their number. A record without a key may go to any: -1.
func KeyHash(key []byte) int32 {
	if key == nil {
		return -1
	}
	// Java drops the sign bit rather than negating.
	return int32(murmur2(key) & 0x7fffffff)
}

// murmur2 is the hash of org.apache.kafka.common.utils.Utils.murmur2.
func murmur2(b []byte) uint32 {
	const (
		seed = 0x9747b28c
		m    = 0x5bd1e995
		r    = 24
	)
	h := uint32(seed) ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * m
		h = h*m ^ (k^k>>r)*m
	}
	switch len(b) {
	case 3:
		h ^= uint32(b[2]) << 16
		fallthrough
	case 2:
		h ^= uint32(b[1]) << 8
		fallthrough
	case 1:
		h = (h ^ uint32(b[0])) * m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
