package bucket

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
)

// scratch is a temporary buffer for records that are being moved or sorted.
type scratch struct{ records []record }

// scratches is a pool of buffers for all indexes, because most indexes are idle at any moment.
var scratches = sync.Pool{New: func() any { return new(scratch) }}

// maxScratch is the largest capacity, in records, of a temporary buffer that is kept for reuse.
const maxScratch = 1 << 16

func takeScratch() *scratch { return scratches.Get().(*scratch) }

func (s *scratch) release() {
	if cap(s.records) > maxScratch {
		return
	}
	s.records = s.records[:0]
	scratches.Put(s)
}

// selectNth reorders s so that s[k] is the k-th record by key, with smaller keys before it and greater keys after it.
func selectNth(s []record, k int) {
	for len(s) > 1 {
		at := pivot(s)
		switch {
		case k < at:
			s = s[:at]
		case k > at:
			s = s[at+1:]
			k -= at + 1
		default:
			return
		}
	}
}

// pivot partitions s around one of its records, and returns that record's index.
func pivot(s []record) int {
	mid := len(s) / 2
	last := len(s) - 1
	if s[mid].key().Less(s[0].key()) {
		s[mid], s[0] = s[0], s[mid]
	}
	if s[last].key().Less(s[0].key()) {
		s[last], s[0] = s[0], s[last]
	}
	if s[mid].key().Less(s[last].key()) {
		s[mid], s[last] = s[last], s[mid]
	}
	p := s[last].key() // the median of the three
	at := 0
	for i := range s[:last] {
		if s[i].key().Less(p) {
			s[i], s[at] = s[at], s[i]
			at++
		}
	}
	s[at], s[last] = s[last], s[at]
	return at
}

// distribute is one step of a radix sort: it copies records to dst, stably sorted by digit(record). For each digit it
// returns the index in dst at which that digit's records end.
func distribute(records []record, dst *[]record, digit func(record) uint8) (ends [256]int) {
	for _, r := range records {
		ends[digit(r)]++
	}
	sum := 0
	for i, n := range ends {
		ends[i] = sum
		sum += n
	}
	*dst = slices.Grow((*dst)[:0], len(records))[:len(records)]
	for _, r := range records {
		d := digit(r)
		(*dst)[ends[d]] = r
		ends[d]++
	}
	return ends
}

// radixFrom is the number of records from which a radix sort is faster than a comparison sort.
const radixFrom = 400

func sortOffsets(records []record) {
	byOffset := func(a, b record) int { return cmp.Compare(a.offset, b.offset) }
	if len(records) < radixFrom {
		slices.SortFunc(records, byOffset)
		return
	}
	least := records[0].offset
	greatest := records[0].offset
	sorted := true
	for i, r := range records {
		sorted = sorted && (i == 0 || records[i-1].offset <= r.offset)
		least = min(least, r.offset)
		greatest = max(greatest, r.offset)
	}
	if sorted {
		return
	}
	s := takeScratch()
	from := &records
	to := &s.records
	for shift := 0; shift < bits.Len64(uint64(greatest)-uint64(least)); shift += 8 {
		distribute(*from, to, func(r record) uint8 { return uint8(uint64(r.offset-least) >> shift) })
		from, to = to, from
	}
	if from != &records {
		copy(records, *from)
	}
	s.release()
}
