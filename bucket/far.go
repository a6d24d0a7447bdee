package bucket

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// record is a pending record in the far tier, which keeps no payload.
type record struct {
	due    int64
	offset int64
	lane   uint32
}

func (r record) key() Key { return Key{Due: r.due, Offset: r.offset} }

func (r record) entry() Entry { return Entry{Due: r.due, Offset: r.offset, Lane: r.lane} }

func compareKeys(a, b record) int {
	switch {
	case a.key().Less(b.key()):
		return -1
	case b.key().Less(a.key()):
		return 1
	}
	return 0
}

const (
	// levels is the number of bin sizes. A bin groups the records of one range of due times. At level n it spans 256^n ms (1 ms
	// to 50 days) and stores each due time in n bytes. The last level has a single bin, for all later records.
	levels    = 6
	lastLevel = levels - 1

	// splitFrom is the number of records above which a bin (a range of due times) is split into narrower bins before records
	// are taken from it. Splitting a smaller bin would make many tiny chunks, which costs memory and saves little time.
	splitFrom = 8192
	// maxLoose is the most records that farTier.putBack stores in one encoded block (chunk).
	maxLoose = 256

	binBytes = 32
)

// bin holds the far records of one range of due times. Its level sets the range's width. Bins of several levels
// may cover the same time, because a record's level depends on how far ahead it was due when it was added.
type bin struct {
	number int64 // the due time divided by the bin's width, rounded down
	n      int
	open   *chunk // the chunk that gets new records
	level  uint8
}

// farTier holds records without payloads. They are stored in chunks, which are grouped into bins (ranges of due times).
// Sorting is lazy. The method take removes the earliest chunk whole if no other chunk overlaps it, and otherwise splits it
// into narrower bins. So a record is moved only when its chunk is needed, and at most once for each bin width.
type farTier struct {
	n     int
	min   Key // the smallest key, or Endless if the tier is empty
	heaps [levels]chunkHeap
	bins  [levels]map[int64]*bin
	peaks [levels]int // the largest size that each map in bins has had, for the memory estimate
	last  *bin        // caches the bin of the previous record
	size  int64       // bytes of chunks and bins

	splitFrom int // a bin with more records than this may be split into narrower bins
}

func (f *farTier) clear() { *f = farTier{min: Endless, splitFrom: f.splitFrom} }

// level returns the level of the bin (a range of due times) that should store a record. The larger due - after is, the higher the
// level and the wider the bin. Except at the last level, that difference is less than 16 times the bin's width.
func level(due, after int64) int {
	if due <= after {
		return 1
	}
	return min(max((bits.Len64(uint64(due)-uint64(after))+3)/8, 1), lastLevel)
}

// add inserts a record into the bin for its range of due times. The parameter after is a reference time, such as now. A record
// that is due long after it goes into a wider bin, because it need not be sorted precisely yet.
func (f *farTier) add(r record, after int64) {
	f.put(f.bin(r.due, level(r.due, after)), r)
	f.n++
	if k := r.key(); k.Less(f.min) || f.n == 1 {
		f.min = k
	}
}

func (f *farTier) put(b *bin, records ...record) {
	c := b.open
	if c == nil {
		c = f.open(b, len(records))
	}
	least := c.min
	size := cap(c.data)
	for _, r := range records {
		if !c.add(r) {
			f.reheap(c, least, size)
			c = f.open(b, 1)
			least = c.min
			size = cap(c.data)
			c.add(r)
		}
	}
	f.reheap(c, least, size)
	b.n += len(records)
}

// open starts a new chunk (a block of encoded records) in b, sized for about n records.
func (f *farTier) open(b *bin, n int) *chunk {
	c := &chunk{bin: b, width: b.level, at: -1}
	if b.level == lastLevel {
		c.width = 8
	} else {
		c.base = b.number << (8 * b.level)
	}
	size := minChunkBytes
	if b.n > splitFrom/2 {
		size = maxChunkBytes
	}
	for size < maxChunkBytes && size < 3*n {
		size *= 2
	}
	c.data = make([]byte, 0, size)
	f.size += chunkBytes + int64(cap(c.data))
	b.open = c
	return c
}

// reheap updates the heap and the byte count after records were added to c. least and size are the smallest Key
// and the capacity that c had before the additions.
func (f *farTier) reheap(c *chunk, least Key, size int) {
	f.size += int64(cap(c.data) - size)
	h := &f.heaps[c.bin.level]
	switch {
	case c.at < 0:
		h.push(c)
	case c.min != least:
		h.siftUp(c)
	}
}

func (f *farTier) bin(due int64, level int) *bin {
	number := int64(0)
	if level < lastLevel {
		number = due >> (8 * level)
	}
	if b := f.last; b != nil && b.number == number && int(b.level) == level {
		return b
	}
	b := f.bins[level][number]
	if b == nil {
		if f.bins[level] == nil {
			f.bins[level] = make(map[int64]*bin)
		}
		b = &bin{number: number, level: uint8(level)}
		f.bins[level][number] = b
		f.peaks[level] = max(f.peaks[level], len(f.bins[level]))
		f.size += binBytes
	}
	f.last = b
	return b
}

// first returns the chunk that has the tier's earliest record, and the Key of the earliest record outside that chunk.
func (f *farTier) first() (c *chunk, next Key) {
	next = Endless
	for _, h := range f.heaps {
		switch {
		case len(h) == 0:
		case c == nil || h[0].min.Less(c.min):
			if c != nil && c.min.Less(next) {
				next = c.min
			}
			c = h[0]
		case h[0].min.Less(next):
			next = h[0].min
		}
	}
	if c == nil {
		return nil, Endless
	}
	h := f.heaps[c.level()]
	if i := h.minIndex(1, 5); i > 0 && h[i].min.Less(next) {
		next = h[i].min
	}
	return c, next
}

// level returns the index of the heap in farTier.heaps that holds the chunk.
func (c *chunk) level() int {
	if c.bin == nil {
		return 0
	}
	return int(c.bin.level)
}

// remove deletes the earliest chunk in f.heaps[level], and appends the chunk's records to dst.
func (f *farTier) remove(level int, dst []record) []record {
	c := f.heaps[level][0]
	f.heaps[level].pop()
	f.size -= chunkBytes + int64(cap(c.data))
	if b := c.bin; b != nil {
		b.n -= int(c.count)
		if b.open == c {
			b.open = nil
		}
		if b.n == 0 {
			delete(f.bins[level], b.number)
			f.size -= binBytes
			if f.last == b {
				f.last = nil
			}
		}
	}
	return c.records(slices.Grow(dst, int(c.count)))
}

// worthSplitting reports whether to move the records of c into narrower ranges of due times (bins). That pays off if c's bin has
// many records and c overlaps another chunk. next is the smallest Key in any other chunk.
func (f *farTier) worthSplitting(c *chunk, next Key) bool {
	return c.bin != nil && c.bin.level > 0 && c.bin.n > f.splitFrom &&
		c.min.Due != c.max.Due && next.Less(c.max)
}

// split moves the records of the earliest chunk in f.heaps[level] into narrower ranges of due times (bins), one level down.
func (f *farTier) split(level int) {
	s := takeScratch()
	t := takeScratch()
	s.records = f.remove(level, s.records)
	if level == lastLevel {
		for _, r := range s.records {
			f.put(f.bin(r.due, level-1), r)
		}
	} else {
		shift := 8 * (level - 1)
		ends := distribute(s.records, &t.records, func(r record) uint8 { return uint8(r.due >> shift) })
		from := 0
		for _, to := range ends {
			if part := t.records[from:to]; len(part) > 0 {
				f.put(f.bin(part[0].due, level-1), part...)
			}
			from = to
		}
	}
	s.release()
	t.release()
}

// presplit does some sorting ahead of time, so that no later call of take is slow. It moves the records of up to n chunks into
// narrower ranges of due times (bins). It picks only chunks that will be needed soon.
func (f *farTier) presplit(n int) {
	for l := lastLevel; l > 0 && n > 0; {
		h := f.heaps[l]
		if len(h) < 2 || uint64(h[0].min.Due)-uint64(f.min.Due) >= 1<<(8*l-1) ||
			!f.worthSplitting(h[0], h[h.minIndex(1, 5)].min) {
			l--
			continue
		}
		f.split(l)
		n--
	}
}

// take removes up to n of the earliest records that are due by until, and appends them to dst in no particular order.
func (f *farTier) take(n int, until int64, dst []record) []record {
	s := takeScratch()
	defer s.release()
	from := len(dst)
	bound := Endless // records with a greater key cannot be among the earliest n
	trim := func() {
		selectNth(dst[from:], n-1)
		bound = dst[from+n-1].key()
		s.records = append(s.records, dst[from+n:]...)
		dst = dst[:from+n]
	}
	for {
		c, next := f.first()
		if c == nil || c.min.Due > until || bound.Less(c.min) {
			break
		}
		if f.worthSplitting(c, next) {
			f.split(c.level())
			continue
		}
		start := len(dst)
		dst = f.remove(c.level(), dst)
		if c.max.Due > until {
			dst, s.records = separateLater(dst, start, until, s.records)
		}
		// Keep only the n earliest records found so far. The latest of them becomes the new bound, and chunks that begin
		// after the bound need not be decoded.
		if more := len(dst) - from - n; more >= 0 && (bound == Endless || more >= max(n/4, maxLoose)) {
			trim()
		}
	}
	if len(dst)-from > n {
		trim()
	}
	f.n -= len(dst) - from
	f.putBack(s.records)
	f.min = Endless
	if c, _ := f.first(); c != nil {
		f.min = c.min
	}
	return dst
}

// untake puts back records that the method take has removed. They must be sorted, and precede all records in the tier.
func (f *farTier) untake(records []record) {
	if len(records) > 0 {
		f.n += len(records)
		f.min = records[0].key()
		f.putBack(records)
	}
}

// separateLater moves records from dst[start:] to rest if their due time is greater than until.
func separateLater(dst []record, start int, until int64, rest []record) (_, _ []record) {
	kept := dst[:start]
	for _, r := range dst[start:] {
		if r.due > until {
			rest = append(rest, r)
		} else {
			kept = append(kept, r)
		}
	}
	return kept, rest
}

// putBack stores the surplus records that the method take decoded and did not return. It sorts them into chunks
// whose key ranges do not overlap, so that the next call of take decodes few chunks.
func (f *farTier) putBack(records []record) {
	for len(records) > maxLoose {
		half := len(records) / 2
		selectNth(records, half)
		f.putBack(records[half:])
		records = records[:half]
	}
	if len(records) > 0 {
		f.loose(records)
	}
}

// loose encodes a few records into new chunks that belong to no bin (range of due times). One chunk is nearly always enough.
func (f *farTier) loose(records []record) {
	sortOffsets(records)
	least := records[0].due
	greatest := records[0].due
	for _, r := range records {
		least = min(least, r.due)
		greatest = max(greatest, r.due)
	}
	width := (bits.Len64(uint64(greatest)-uint64(least)) + 7) / 8
	for len(records) > 0 {
		c := &chunk{base: least, width: uint8(width), data: make([]byte, 0, maxChunkBytes)}
		for len(records) > 0 && c.add(records[0]) {
			records = records[1:]
		}
		c.data = slices.Clone(c.data)
		f.size += chunkBytes + int64(cap(c.data))
		f.heaps[0].push(c)
	}
}

func (f *farTier) bytes() int64 {
	sum := f.size
	for i := range f.heaps {
		// Count only the slice's unused capacity, because f.size already includes the elements in use.
		sum += int64(cap(f.heaps[i])-len(f.heaps[i]))*8 + mapBytes(f.peaks[i], 16)
	}
	return sum
}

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

// run is the delivery order of the records that are due in one second. It is created when the first of them falls due.
// Records that are added later are merged in, so that records with the same due time still leave in offset order.
type run struct {
	s      *second
	order  []uint32 // the records' storage positions, sorted by due time and offset; nil stands for 0, 1, 2, ...
	cursor int      // the index in order of the next record to pop
	end    int      // len(order), or the number of records if order is nil
	late   heap[place]
	left   int
	freed  int64 // bytes of the blocks freed since takeFreed
}

// place identifies a record among those due in one second: its millisecond, its offset and its position in storage.
type place struct {
	offset int64
	pos    uint32
	ms     uint16
}

func (a place) before(b place) bool {
	if a.ms != b.ms {
		return a.ms < b.ms
	}
	if a.offset != b.offset {
		return a.offset < b.offset
	}
	return a.pos < b.pos
}

func newRun(s *second) *run {
	n := s.len()
	return &run{s: s, order: s.order(), end: n, left: n}
}

func (r *run) position(i int) int {
	if r.order == nil {
		return i
	}
	return int(r.order[i])
}

// remaining returns the storage position of the i-th record that is still in r. The records are in no particular order.
func (r *run) remaining(i int) int {
	i += r.cursor
	if i < r.end {
		return r.position(i)
	}
	return int(r.late[i-r.end].pos)
}

// join adds a record that arrived after r was sorted. A record that sorts last, as nearly all records of a burst do, is appended
// to r.order. Any other goes into the heap r.late.
func (r *run) join(pos int, ms uint16, offset int64) {
	r.left++
	p := place{offset: offset, pos: uint32(pos), ms: ms}
	if p.before(r.lastPlace()) {
		r.late.push(p)
		return
	}
	if r.order == nil && pos != r.end {
		r.writeOrder()
	}
	if r.order != nil {
		r.order = append(r.order, uint32(pos))
	}
	r.end++
}

// lastPlace returns the last record in r.order, or the zero value if all records in r.order have been popped.
func (r *run) lastPlace() place {
	pos := r.position(r.end - 1)
	if r.cursor == r.end {
		return place{}
	}
	e := r.s.at(pos)
	return place{offset: e.offset, pos: uint32(pos), ms: e.ms}
}

// writeOrder replaces a nil r.order, which means "in storage order", with an explicit list of the positions not yet popped.
func (r *run) writeOrder() {
	order := make([]uint32, 0, r.end-r.cursor+1)
	for i := r.cursor; i < r.end; i++ {
		order = append(order, uint32(i))
	}
	r.order = order
	r.end = len(order)
	r.cursor = 0
}

// pop removes up to limit records whose Key is at most last, and appends them to dst. All records of r are due in
// one second, which begins at start (epoch ms).
func (r *run) pop(start int64, last Key, limit int, dst []Entry) []Entry {
	limit = min(limit, r.left)
	before := len(dst)
	for len(dst)-before < limit {
		pos, late := r.head()
		e, message := r.s.get(pos)
		due := start + int64(e.ms)
		if last.Less(Key{Due: due, Offset: e.offset}) {
			break
		}
		dst = append(dst, Entry{Due: due, Offset: e.offset, Lane: e.lane, Message: message})
		r.freed += r.s.release(pos)
		if late {
			r.late.pop()
		} else {
			r.cursor++
		}
	}
	r.left -= len(dst) - before
	return dst
}

func (r *run) takeFreed() int64 {
	freed := r.freed
	r.freed = 0
	return freed
}

func (r *run) bytes() int64 {
	return runBytes + int64(cap(r.order))*4 + int64(cap(r.late))*placeBytes
}

// head returns the storage position of the earliest record, and whether that record is in the heap r.late. r must not be empty.
func (r *run) head() (pos int, late bool) {
	if len(r.late) == 0 {
		return r.position(r.cursor), false
	}
	if r.cursor < r.end {
		pos = r.position(r.cursor)
		e := r.s.at(pos)
		if (place{offset: e.offset, pos: uint32(pos), ms: e.ms}).before(r.late[0]) {
			return pos, false
		}
	}
	return int(r.late[0].pos), true
}
