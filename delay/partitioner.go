package delay

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math"
	"slices"
)

// Partitioner chooses a record's partition in its target.
type Partitioner uint8

// The partitioners. Commits store these numbers (see ID), and their results must never change:
// a restart would take a pending record for one of another partition, which may be complete.
const (
	// Murmur2 is the default of the Java client.
	Murmur2 Partitioner = iota
	// CRC32 is consistent_random, the default of librdkafka.
	CRC32
	// FNV1a is the default of sarama. librdkafka's fnv1a differs.
	FNV1a
	// OriginalPartition returns a record to the partition that it came from, if the target is
	// its original topic and has that partition. Otherwise it is Murmur2.
	OriginalPartition
)

var partitionerNames = [...]string{Murmur2: "murmur2", CRC32: "crc32", FNV1a: "fnv1a", OriginalPartition: "original"}

// PartitionerNamed returns the partitioner of a name in the configuration. The default is Murmur2.
func PartitionerNamed(name string) Partitioner {
	return Partitioner(max(slices.Index(partitionerNames[:], name), 0))
}

// PartitionerFor returns the partitioner of a target. A source always has Murmur2, because a name
// applies within one partition, and the commands that send, find and cancel records use Murmur2.
func (r *Rules) PartitionerFor(target string) Partitioner {
	if r.Partitioner == Murmur2 || r.IsSource != nil && r.IsSource(target) {
		return Murmur2
	}
	return r.Partitioner
}

// Placement decides the partition of one record, together with its key and the target's number of
// partitions. The zero value places by Murmur2.
type Placement struct {
	by       Partitioner
	original int32 // for OriginalPartition
}

// Place returns the placement of a record with these headers.
func (p Partitioner) Place(target string, headers []Header) Placement {
	if p != OriginalPartition {
		return Placement{by: p}
	}
	var h history
	h.read(headers)
	return h.placeAtOrigin(target)
}

// Place is Partitioner.Place for a packed record.
func (m Message) Place(p Partitioner, target string) Placement {
	if p != OriginalPartition {
		return Placement{by: p}
	}
	var h history
	for rest := m.parts(); rest.headers > 0; {
		header := rest.header()
		h.add(&header)
	}
	return h.placeAtOrigin(target)
}

func (h *history) placeAtOrigin(target string) Placement {
	if t := h.birth(bornPartition); t != nil && string(h.of(bornTopic).value) == target {
		if n, ok := readPartition(t.value); ok {
			return Placement{by: OriginalPartition, original: n}
		}
	}
	return Placement{}
}

// readPartition reads decimal text, or 4 or 8 bytes in either order. It must not depend on the
// configuration, and need not: below 65536 only one order gives a partition.
func readPartition(v []byte) (partition int32, ok bool) {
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

// Partition returns the record's partition in a topic that has so many, or -1 if any will do.
func (p Placement) Partition(key []byte, partitions int32) int32 {
	switch {
	case p.by == OriginalPartition && p.original < partitions:
		return p.original
	case key == nil, p.by == CRC32 && len(key) == 0: // librdkafka does not hash an empty key.
		return -1
	case p.by == CRC32:
		return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
	case p.by == FNV1a:
		// sarama divides the signed hash, and then negates a negative remainder.
		n := int32(fnv1a(key)) % partitions
		return max(n, -n)
	}
	return KeyHash(key) % partitions
}

// In reports whether the record has to go to a partition.
func (p Placement) In(part Part, key []byte) bool { return p.Partition(key, part.Of) == part.Index }

func fnv1a(b []byte) uint32 {
	h := uint32(2166136261)
	for _, c := range b {
		h = (h ^ uint32(c)) * 16777619
	}
	return h
}

// originalID covers the headers that give the original partition, so that a release with
// another dialect does not misread a commit.
var originalID = func() uint32 {
	h := fnv.New32a()
	for _, t := range terms {
		if t.fact == bornTopic || t.fact == bornPartition {
			fmt.Fprintln(h, t.name, t.dialect, t.first)
		}
	}
	return h.Sum32()>>2 | 1<<30 // above the other ids, and within 31 bits
}()

// ID identifies the partitioner in a commit. That of Murmur2 is 0.
func (p Partitioner) ID() uint32 {
	if p == OriginalPartition {
		return originalID
	}
	return uint32(p)
}

// MayTake reports whether the partitioner with an ID sends a record to this partition of a target.
// It is true for an ID that this release does not know.
func (p Part) MayTake(id uint32, target string, rec *Record) bool {
	for by := range Partitioner(len(partitionerNames)) {
		if by.ID() == id {
			return by.Place(target, rec.Headers).In(p, rec.Key)
		}
	}
	return true
}
