package bucket

import "encoding/binary"

const (
	minChunkBytes = 64
	maxChunkBytes = 4096
	// maxRecordBytes is the largest encoded size of one record in a chunk: a full offset, an offset
	// delta, a lane and a due time.
	maxRecordBytes = 3*binary.MaxVarintLen64 + 8
	// chunkBytes is the size of a chunk struct, plus the pointer to it in a chunkHeap.
	chunkBytes = 96 + 8
)

// chunk is a compact block of records without payloads. It stores them in their order of arrival, which is mostly offset order.
// Its data is the first offset as a varint, and then for each record:
//
//	uvarint  the step from the last offset, zigzag, times two; plus one if the lane
//	         differs from the last record's
//	uvarint  that lane, if so
//	width    bytes: the due time, counted from base, lowest byte first
//
// The data has no pointers, so the garbage collector scans one object for about a thousand records.
type chunk struct {
	min, max Key // the smallest and the greatest key of its records
	data     []byte
	bin      *bin  // the due-time range that holds the chunk; nil if farTier.loose made the chunk, which then never grows
	base     int64 // due times are stored relative to base
	last     int64 // the offset of the record that was added last
	lane     uint32
	count    int32
	at       int32 // the chunk's index in its heap, one of farTier.heaps
	width    uint8 // the bytes that each encoded due time takes
}

// add appends a record. It returns false if the chunk is full, or the offset is too far from the previous one to encode.
func (c *chunk) add(r record) bool {
	at := len(c.data)
	if cap(c.data)-at >= maxRecordBytes {
		n := c.encode(c.data[at:at+maxRecordBytes], r)
		c.data = c.data[:at+n]
		return n > 0 && c.note(r)
	}
	var b [maxRecordBytes]byte
	n := c.encode(b[:], r)
	if n == 0 || !c.grow(n) {
		return false
	}
	c.data = append(c.data, b[:n]...)
	return c.note(r)
}

// encode writes a record to b and returns its length, or 0 if its offset is too far from the previous record's.
func (c *chunk) encode(b []byte, r record) int {
	n := 0
	last := c.last
	if c.count == 0 {
		n = binary.PutVarint(b, r.offset)
		last = r.offset
	}
	step := r.offset - last
	head := uint64(step<<1) ^ uint64(step>>63)
	if head>>63 != 0 {
		return 0
	}
	head <<= 1
	if r.lane != c.lane {
		n += binary.PutUvarint(b[n:], head|1)
		n += binary.PutUvarint(b[n:], uint64(r.lane))
	} else {
		n += binary.PutUvarint(b[n:], head)
	}
	binary.LittleEndian.PutUint64(b[n:], uint64(r.due-c.base))
	return n + int(c.width)
}

// grow makes space for n more bytes. It returns false if the chunk is full and has its maximum size.
func (c *chunk) grow(n int) bool {
	size := cap(c.data)
	if len(c.data)+n <= size {
		return true
	}
	if size >= maxChunkBytes {
		return false
	}
	c.data = append(make([]byte, 0, max(minChunkBytes, 2*size)), c.data...)
	return true
}

func (c *chunk) note(r record) bool {
	k := r.key()
	if c.count == 0 || k.Less(c.min) {
		c.min = k
	}
	if c.count == 0 || c.max.Less(k) {
		c.max = k
	}
	c.last = r.offset
	c.lane = r.lane
	c.count++
	return true
}

func (c *chunk) records(dst []record) []record { return c.firstRecords(dst, int(c.count)) }

func (c *chunk) firstRecords(dst []record, count int) []record {
	data := c.data
	offset, n := binary.Varint(data)
	data = data[n:]
	lane := uint32(0)
	mask := ^uint64(0) >> (64 - 8*uint(c.width))
	for range count {
		head, n := uvarint(data)
		data = data[n:]
		if head&1 != 0 {
			v, n := binary.Uvarint(data)
			lane = uint32(v)
			data = data[n:]
		}
		step := head >> 1
		offset += int64(step>>1) ^ -int64(step&1)
		due := uint64(0)
		if len(data) >= 8 {
			due = binary.LittleEndian.Uint64(data) & mask
		} else {
			for i := range data[:c.width] {
				due |= uint64(data[i]) << (8 * i)
			}
		}
		data = data[c.width:]
		dst = append(dst, record{due: c.base + int64(due), offset: offset, lane: lane})
	}
	return dst
}

// uvarint is binary.Uvarint, faster for one and two bytes.
func uvarint(data []byte) (uint64, int) {
	if data[0] < 0x80 {
		return uint64(data[0]), 1
	}
	if len(data) > 1 && data[1] < 0x80 {
		return uint64(data[0]&0x7f) | uint64(data[1])<<7, 2
	}
	return binary.Uvarint(data)
}

// chunkHeap is a min-heap of chunks, ordered by each chunk's earliest record. A chunk stores its own index in the heap.
type chunkHeap []*chunk

func (h *chunkHeap) push(c *chunk) {
	*h = append(*h, c)
	c.at = int32(len(*h) - 1)
	h.siftUp(c)
}

func (h *chunkHeap) siftUp(c *chunk) {
	s := *h
	i := int(c.at)
	for i > 0 {
		parent := (i - 1) / 4
		if !c.min.Less(s[parent].min) {
			break
		}
		s[i] = s[parent]
		s[i].at = int32(i)
		i = parent
	}
	s[i] = c
	c.at = int32(i)
}

// pop removes the chunk with the earliest record. It shrinks the slice once three quarters of its capacity are unused.
func (h *chunkHeap) pop() {
	s := *h
	last := s[len(s)-1]
	s[len(s)-1] = nil
	s = s[:len(s)-1]
	if len(s) > 0 {
		s.siftDown(last)
	}
	if n := cap(s); n > 64 && len(s) < n/4 {
		s = append(make([]*chunk, 0, n/2), s...)
	}
	*h = s
}

func (h chunkHeap) siftDown(c *chunk) {
	i := 0
	for {
		least := h.minIndex(4*i+1, 4*i+5)
		if least < 0 || !h[least].min.Less(c.min) {
			break
		}
		h[i] = h[least]
		h[i].at = int32(i)
		i = least
	}
	h[i] = c
	c.at = int32(i)
}

// minIndex returns the index of the chunk with the smallest key in [from, to), or -1.
func (h chunkHeap) minIndex(from, to int) int {
	if from >= len(h) {
		return -1
	}
	least := from
	for i := from + 1; i < min(to, len(h)); i++ {
		if h[i].min.Less(h[least].min) {
			least = i
		}
	}
	return least
}
