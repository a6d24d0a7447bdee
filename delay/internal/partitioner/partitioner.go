// Package partitioner reproduces the key hashing of the Java, librdkafka and sarama producers. It has no state.
// Its results must never change, because the scheduler's commits identify delivered records by target partition.
package partitioner

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
)

// Murmur2 is the hash of org.apache.kafka.common.utils.Utils.murmur2.
func Murmur2(b []byte) uint32 {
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

// CRC32 returns the partition that librdkafka chooses for a key that is not empty.
func CRC32(key []byte, partitions int32) int32 {
	return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
}

// FNV1a returns the partition that sarama chooses for a key.
func FNV1a(key []byte, partitions int32) int32 {
	h := uint32(2166136261)
	for _, c := range key {
		h = (h ^ uint32(c)) * 16777619
	}
	// sarama divides the signed hash, and then negates a negative remainder.
	n := int32(h) % partitions
	return max(n, -n)
}

// ParsePartition parses a partition number below 65536 from decimal text, or from 4 or 8 bytes. It accepts
// either byte order, so that the result does not depend on the source's configured order.
func ParsePartition(v []byte) (partition int32, ok bool) {
	n := uint64(math.MaxUint64)
	text := bytes.TrimSpace(v)
	switch {
	case len(text) > 0 && len(text) <= len("65535") && !bytes.ContainsFunc(text, func(c rune) bool { return c < '0' || c > '9' }):
		n = 0
		for _, c := range text {
			n = 10*n + uint64(c-'0')
		}
	case len(v) == 4:
		n = uint64(min(binary.BigEndian.Uint32(v), binary.LittleEndian.Uint32(v)))
	case len(v) == 8:
		n = min(binary.BigEndian.Uint64(v), binary.LittleEndian.Uint64(v))
	}
	return int32(n & math.MaxUint16), n <= math.MaxUint16
}
