package offset

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// MaxVariant is the highest variant of commit metadata.
const MaxVariant = 4

// continuationBit is set in every byte of a varint but the last.
const continuationBit = 0x80

// Variant returns one of several spellings of commit metadata, which every release decodes to the same Set. Variant 0 is the one
// that Encode writes. Metadata that this package did not write is returned unchanged.
//
// Variant n has n needless bytes in the varint that counts the segments.
func Variant(metadata string, n int) string {
	body, err := unwrap(metadata)
	if err != nil {
		return metadata
	}
	r := reader{rest: body[headerBytes:]}
	r.uvarint() // the offset
	head := body[:len(body)-len(r.rest)]
	count := r.count(holdCount + maxSegments)
	if r.bad {
		return metadata
	}
	varied := append(slices.Clone(head), byte(count))
	for range min(n, MaxVariant) {
		varied[len(varied)-1] |= continuationBit
		varied = append(varied, 0)
	}
	varied = append(varied, r.rest...)
	varied = binary.LittleEndian.AppendUint32(varied, crc32.Checksum(varied, castagnoli))
	return metadata[:len(prefix)] + encoding.EncodeToString(varied)
}

// EpochVariant returns the n-th spelling of an unknown leader epoch, whose number is -1 - n. It varies a commit with the metadata
// Candidate, which has only one spelling. Every release ignores that commit's epoch, and any negative epoch.
func EpochVariant(n int) Epoch { return Epoch{-int32(min(max(n, 0), MaxVariant))} }
