package bucket

import (
	"math"
	"slices"

	"delay-scheduler/delay"
)

const (
	// blockSize is the number of records in a full block. The records due in one second are stored in blocks, so that
	// their storage can grow without copying and be freed in pieces. With 255, each of a block's two arrays just fits
	// a size class of Go's allocator.
	blockSize = 255

	msPerSecond = 1000

	// draining is a special value of the field second.low. It means that the records are sorted and their delivery has begun.
	draining = math.MaxUint16
	// popped is a special value of the field entry.ms. It marks a record that has been removed from the index.
	popped = math.MaxUint16

	// countingFrom is the number of records from which a counting sort over 1000 ms is faster than a comparison sort.
	countingFrom = 128
)

// entry is a record of the near tier, apart from its payload. The payload is stored in block.slots, so that the garbage
// collector need not scan entries and a record can stay in the index without a payload.
type entry struct {
	offset int64
	lane   uint32
	ms     uint16 // the due time's millisecond within its second
}

type block struct {
	entries []entry
	slots   []delay.Message
	live    int // the number of entries that have not been popped
}

// second holds the records that are due within one second, in order of arrival. The first record is stored in the struct itself,
// to save memory: when delays span days, most seconds have only one record.
type second struct {
	offset int64
	lane   uint32
	ms     uint16
	low    uint16 // the earliest millisecond of any record; set to the constant draining once delivery has begun
	first  delay.Message
	blocks []block
}

func newSecond(ms uint16, e *Entry) *second {
	return &second{offset: e.Offset, lane: e.Lane, ms: ms, low: ms, first: e.Message}
}

func (s *second) len() int {
	if len(s.blocks) == 0 {
		return 1
	}
	last := len(s.blocks) - 1
	return 1 + last*blockSize + len(s.blocks[last].entries)
}

// add appends a record and returns the number of bytes by which the memory use of s grew.
func (s *second) add(ms uint16, e *Entry) (grown int64) {
	last := len(s.blocks) - 1
	if last < 0 || len(s.blocks[last].entries) == blockSize {
		before := cap(s.blocks)
		s.blocks = append(s.blocks, newBlock(last+1))
		last++
		if cap(s.blocks) != before {
			grown = allocatedWithPointers(cap(s.blocks)*blockBytes) - allocatedWithPointers(before*blockBytes)
		}
		grown += s.blocks[last].bytes()
	}
	b := &s.blocks[last]
	if len(b.entries) == cap(b.entries) || len(b.slots) == cap(b.slots) {
		grown -= b.bytes()
		b.entries = append(b.entries, entry{offset: e.Offset, lane: e.Lane, ms: ms})
		b.slots = append(b.slots, e.Message)
		grown += b.bytes()
	} else {
		b.entries = append(b.entries, entry{offset: e.Offset, lane: e.Lane, ms: ms})
		b.slots = append(b.slots, e.Message)
	}
	b.live++
	if s.low != draining && ms < s.low {
		s.low = ms
	}
	return grown
}

func (b *block) bytes() int64 {
	return allocated(cap(b.entries)*entryBytes) + allocatedWithPointers(cap(b.slots)*slotBytes)
}

func (s *second) bytes() int64 {
	sum := secondBytes + allocatedWithPointers(cap(s.blocks)*blockBytes)
	for i := range s.blocks {
		sum += s.blocks[i].bytes()
	}
	return sum
}

// newBlock allocates the i-th block of the records due in one second. Block 0 starts small; later ones have the full size.
func newBlock(i int) block {
	n := 1
	if i > 0 {
		n = blockSize
	}
	return block{entries: make([]entry, 0, n), slots: make([]delay.Message, 0, n)}
}

// get returns the record and its payload at a storage position. The record must not have been removed.
func (s *second) get(pos int) (entry, delay.Message) {
	if pos == 0 {
		return s.firstEntry(), s.first
	}
	pos--
	b := &s.blocks[pos/blockSize]
	i := pos % blockSize
	return b.entries[i], b.slots[i]
}

func (s *second) at(pos int) entry {
	if pos == 0 {
		return s.firstEntry()
	}
	pos--
	return s.blocks[pos/blockSize].entries[pos%blockSize]
}

func (s *second) firstEntry() entry { return entry{offset: s.offset, lane: s.lane, ms: s.ms} }

// slot returns a pointer to the payload at a storage position. It returns nil unless the record there has the
// given ms and offset, because another record may have taken the position.
func (s *second) slot(pos int, ms uint16, offset int64) *delay.Message {
	if pos == 0 {
		if s.offset == offset && s.ms == ms {
			return &s.first
		}
		return nil
	}
	pos--
	if pos/blockSize >= len(s.blocks) {
		return nil
	}
	b := &s.blocks[pos/blockSize]
	i := pos % blockSize
	if i >= len(b.entries) || b.entries[i].offset != offset || b.entries[i].ms != ms {
		return nil
	}
	return &b.slots[i]
}

// release marks the record at a storage position as removed, and returns the bytes freed. Memory is freed a block at a time,
// when a full block loses its last record. A block that was never full is kept, because more records may be added to it.
func (s *second) release(pos int) (freed int64) {
	if pos == 0 {
		s.ms = popped
		s.first = nil
		return 0
	}
	pos--
	b := &s.blocks[pos/blockSize]
	i := pos % blockSize
	b.entries[i].ms = popped
	b.slots[i] = nil
	b.live--
	if b.live == 0 && len(b.entries) == blockSize {
		freed = b.bytes()
		b.entries = nil
		b.slots = nil
	}
	return freed
}

// order returns the records' storage positions, sorted by due time and offset, or nil if they are stored in that order.
func (s *second) order() []uint32 {
	if s.ascending() {
		return nil
	}
	if s.len() >= countingFrom {
		return s.countingOrder()
	}
	order := make([]uint32, s.len())
	for i := range order {
		order[i] = uint32(i)
	}
	slices.SortFunc(order, s.compare)
	return order
}

func (s *second) ascending() bool {
	ms := s.ms
	offset := s.offset
	for i := range s.blocks {
		for _, e := range s.blocks[i].entries {
			if e.ms < ms || e.ms == ms && e.offset < offset {
				return false
			}
			ms = e.ms
			offset = e.offset
		}
	}
	return true
}

// countingOrder returns the records' storage positions, sorted by due time and offset. It uses a stable counting
// sort by millisecond, and then sorts by offset only where a millisecond's records arrived out of offset order.
func (s *second) countingOrder() []uint32 {
	var next [msPerSecond + 1]uint32 // next[ms] is the index in order for that millisecond's next record
	next[s.ms+1]++
	for i := range s.blocks {
		for _, e := range s.blocks[i].entries {
			next[e.ms+1]++
		}
	}
	for ms := 1; ms < len(next); ms++ {
		next[ms] += next[ms-1]
	}
	var last [msPerSecond]int64
	for i := range last {
		last[i] = math.MinInt64
	}
	order := make([]uint32, s.len())
	shuffled := make(map[uint16]struct{})
	place := func(pos uint32, ms uint16, offset int64) {
		if offset < last[ms] {
			shuffled[ms] = struct{}{}
		}
		last[ms] = offset
		order[next[ms]] = pos
		next[ms]++
	}
	place(0, s.ms, s.offset)
	for i := range s.blocks {
		base := uint32(1 + i*blockSize)
		for j, e := range s.blocks[i].entries {
			place(base+uint32(j), e.ms, e.offset)
		}
	}
	for ms := range shuffled {
		from := uint32(0)
		if ms > 0 {
			from = next[ms-1] // next[ms-1] has advanced to the end of the previous millisecond's records
		}
		slices.SortFunc(order[from:next[ms]], s.compare)
	}
	return order
}

func (s *second) compare(a, b uint32) int {
	x := s.at(int(a))
	y := s.at(int(b))
	switch {
	case x.ms != y.ms:
		return int(x.ms) - int(y.ms)
	case x.offset < y.offset:
		return -1
	case x.offset > y.offset:
		return 1
	}
	return int(a) - int(b)
}
