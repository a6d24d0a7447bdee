package diskcache

import (
	"math/bits"

	"delay-scheduler/bucket"
)

const (
	sectionBytes      = 192     // the memory of a section, without its slices
	maxSectionOffsets = 1 << 16 // bounds the bitmap of a section with few pending records
	// A section is cached if at least one record in scatteredRatio is out of due order.
	scatteredRatio = 32
	// A fill has paid off if its run answered usefulLookups lookups, each of which would have read the section from Kafka.
	usefulLookups = 3
)

// section is a range of a partition's offsets whose pending records fit in one run.
type section struct {
	pending offsetSet // the records that are in the run, were evicted from it, or wait for the first fill
	lastDue int64

	// These count all records that were added.
	records, outOfOrder, bytes int

	run       run
	requested bool          // a fill has been requested at some time
	filled    chan struct{} // closed when the requested fill ends; nil: none is requested
	charged   int64         // the section's part of Cache.indexBytes

	// hits and misses count lookups since the last fill. More than toleratedMisses cause another fill.
	hits, misses, toleratedMisses int
}

func (s *section) scattered() bool { return s.outOfOrder*scatteredRatio >= s.records }

func (s *section) memory() int64 {
	return int64(sectionBytes + 8*cap(s.pending.words) + pageEntryBytes*cap(s.run.pages))
}

// find returns the pages of the block that holds a record, or nil.
func (s *section) find(k bucket.Key) []page {
	if !s.pending.has(k.Offset) {
		return nil
	}
	return s.run.find(k)
}

// missed counts a lookup that the run could not answer in full, and reports whether to fill the section. Fills that do not pay
// off become rare, so that a tiny or damaged cache adds little to the reads from Kafka.
func (s *section) missed() (fill bool) {
	if !s.requested {
		return true
	}
	s.misses++
	switch {
	case s.hits >= usefulLookups:
		s.toleratedMisses = 0
	case s.misses > s.toleratedMisses+usefulLookups:
		s.toleratedMisses = 4 * s.misses
	default:
		return false
	}
	s.hits = 0
	s.misses = 0
	return true
}

func (s *section) endFill() {
	if s.filled != nil {
		close(s.filled)
		s.filled = nil
	}
}

// offsetSet is a bitmap of the offsets at or above from.
type offsetSet struct {
	from  int64
	words []uint64
	n     int
}

func (s *offsetSet) has(offset int64) bool {
	i := uint64(offset - s.from)
	return i/64 < uint64(len(s.words)) && s.words[i/64]&(1<<(i%64)) != 0
}

// add adds an offset that is not in the set.
func (s *offsetSet) add(offset int64) {
	i := int(offset - s.from)
	for i/64 >= len(s.words) {
		s.words = append(s.words, 0)
	}
	s.words[i/64] |= 1 << (i % 64)
	s.n++
}

func (s *offsetSet) remove(offset int64) {
	if s.has(offset) {
		i := offset - s.from
		s.words[i/64] &^= 1 << (i % 64)
		s.n--
	}
}

func (s *offsetSet) appendTo(dst []int64) []int64 {
	for i, word := range s.words {
		for ; word != 0; word &= word - 1 {
			dst = append(dst, s.from+int64(64*i+bits.TrailingZeros64(word)))
		}
	}
	return dst
}
