package bucket

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sync"

	"delay-scheduler/delay"
)

// shrinkFrom is the smallest peak size at which the map nearTier.seconds is reallocated when it becomes mostly empty.
const shrinkFrom = 1024

// nearTier holds records with their payloads, grouped by the second in which they are due. A second's
// number is its start in epoch seconds.
type nearTier struct {
	seconds map[int64]*second
	numbers minMaxHeap     // the keys of the field seconds
	runs    map[int64]*run // the delivery order for each second whose records are being popped; rarely more than one
	n       int            // the number of records
	peak    int            // the most entries that the field seconds has had
	size    int64          // the memory that the values in the field seconds take, in bytes

	// last caches the map entry that the previous add used, because consecutive records are often due in the same second.
	last       *second
	lastNumber int64
}

// add inserts a record, and returns its position among the records that are due in the same second.
func (t *nearTier) add(e Entry) (pos int) {
	number, ms := split(e.Due)
	t.n++
	s := t.last
	if s == nil || number != t.lastNumber {
		s = t.seconds[number]
		if s == nil {
			s = newSecond(ms, &e)
			t.seconds[number] = s
			t.peak = max(t.peak, len(t.seconds))
			t.numbers.push(number)
			t.size += secondBytes
			t.last = s
			t.lastNumber = number
			return 0
		}
		t.last = s
		t.lastNumber = number
	}
	t.size += s.add(ms, &e)
	pos = s.len() - 1
	if s.low == draining {
		t.runs[number].join(pos, ms, e.Offset)
	}
	return pos
}

// sortedRun returns the delivery order of the records that are due in one second, which number gives in Unix time. It returns
// nil until the first of them is due. Sorting earlier would not pay, because adding a record costs more after the sort.
func (t *nearTier) sortedRun(number, now int64) *run {
	s := t.seconds[number]
	if s.low == draining {
		return t.runs[number]
	}
	if number*msPerSecond+int64(s.low) > now {
		return nil
	}
	r := newRun(s)
	s.low = draining
	t.runs[number] = r
	return r
}

// pop removes up to limit records whose Key is at most last, and appends them to dst. It also returns the unused part of limit.
func (t *nearTier) pop(last Key, limit int, dst []Entry) ([]Entry, int) {
	for limit > 0 && t.n > 0 {
		number := t.numbers.min()
		r := t.sortedRun(number, last.Due)
		if r == nil {
			break
		}
		before := len(dst)
		dst = r.pop(number*msPerSecond, last, limit, dst)
		t.size -= r.takeFreed()
		popped := len(dst) - before
		if popped == 0 {
			break
		}
		limit -= popped
		t.n -= popped
		if r.left == 0 {
			t.dropFirst(number)
		}
	}
	return dst, limit
}

func (t *nearTier) dropFirst(number int64) {
	t.forget(number)
	delete(t.runs, number)
	t.numbers.popMin()
}

// forget deletes all records that are due in the Unix second given by number. The caller must remove number from t.numbers.
func (t *nearTier) forget(number int64) {
	t.size -= t.seconds[number].bytes()
	delete(t.seconds, number)
	if t.lastNumber == number {
		t.last = nil
	}
	if t.peak >= shrinkFrom && len(t.seconds) <= t.peak/4 {
		t.shrink()
	}
}

// shrink reallocates the map t.seconds, because a Go map never releases its peak capacity.
func (t *nearTier) shrink() {
	seconds := make(map[int64]*second, len(t.seconds))
	maps.Copy(seconds, t.seconds)
	t.seconds = seconds
	t.peak = len(seconds)
}

// start returns the earliest due time in the tier, rounded down to a whole second, in epoch ms. The tier must not be empty.
func (t *nearTier) start() int64 { return t.numbers.min() * msPerSecond }

// minKey returns the tier's smallest Key, or Endless if it is empty. The Offset may be too low, because the records of a second
// are not sorted until the first is due.
func (t *nearTier) minKey() Key {
	if t.n == 0 {
		return Endless
	}
	number := t.numbers.min()
	s := t.seconds[number]
	if s.low != draining {
		return Key{Due: number*msPerSecond + int64(s.low), Offset: minOffset}
	}
	pos, _ := t.runs[number].head()
	e := s.at(pos)
	return Key{Due: number*msPerSecond + int64(e.ms), Offset: e.offset}
}

// maxKey returns the tier's greatest Key, or an upper bound on it if pop has begun to remove the records of the latest second.
func (t *nearTier) maxKey() Key {
	number := t.numbers.max()
	s := t.seconds[number]
	if s.low == draining {
		return Key{Due: number*msPerSecond + msPerSecond}
	}
	last := Key{Due: number * msPerSecond, Offset: minOffset}
	s.each(func(e entry, _ int) {
		if k := (Key{Due: number*msPerSecond + int64(e.ms), Offset: e.offset}); last.Less(k) {
			last = k
		}
	})
	return last
}

// allBefore reports whether all keys are certain to be before k. The tier must not be empty.
func (t *nearTier) allBefore(k Key) bool {
	number, _ := split(k.Due)
	last := t.numbers.max()
	return number > last || number == last && t.maxKey().Less(k)
}

// lastDraining returns the latest second (in Unix time) whose records pop has begun to remove, or math.MinInt64 if there is none.
func (t *nearTier) lastDraining() int64 {
	last := int64(math.MinInt64)
	for number := range t.runs {
		last = max(last, number)
	}
	return last
}

// fill looks for the record at its position and, because removing other records moves it forward, at up to moved earlier ones.
func (t *nearTier) fill(w Wanted, m delay.Message, moved int) bool {
	number, ms := split(w.Due)
	s := t.seconds[number]
	if s == nil {
		return false
	}
	var slot *delay.Message
	for pos := int(w.pos); slot == nil && pos >= max(int(w.pos)-moved, 0); pos-- {
		slot = s.slot(pos, ms, w.Offset)
	}
	if slot == nil || *slot != nil {
		return false
	}
	*slot = m
	return true
}

func (t *nearTier) each(yield func(Entry) bool) {
	for number, s := range t.seconds {
		n := s.len()
		position := func(i int) int { return i }
		if s.low == draining {
			n = t.runs[number].left
			position = t.runs[number].remaining
		}
		for i := range n {
			at, m := s.get(position(i))
			if !yield(Entry{Due: number*msPerSecond + int64(at.ms), Offset: at.offset, Lane: at.lane, Message: m}) {
				return
			}
		}
	}
}

// overhead returns the tier's memory use, except what Cost counts for each record.
func (t *nearTier) overhead() int64 {
	sum := t.size - int64(t.n)*(entryBytes+slotBytes)
	sum += int64(cap(t.numbers))*8 + mapBytes(t.peak, 16)
	for _, r := range t.runs {
		sum += r.bytes()
	}
	return sum
}

// split returns the epoch second of a due time, rounded down even before 1970, and the milliseconds within
// it. Near the limits of int64, number*1000 overflows, but number*1000 + ms still equals due.
func split(due int64) (number int64, ms uint16) {
	number = due / msPerSecond
	if due%msPerSecond < 0 {
		number--
	}
	return number, uint16(due - number*msPerSecond)
}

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

func (t *nearTier) evict(need, beyond int64, far *farTier) (freed int64, n int) {
	bound, ms := split(beyond)
	for freed < need && len(t.numbers) > 0 {
		number := t.numbers.max()
		s := t.seconds[number]
		if s.low == draining || number < bound {
			break
		}
		from := place{offset: minOffset}
		if number == bound {
			from.ms = ms + 1
		}
		if number == bound || s.len() >= cutFrom {
			var ok bool
			if from, ok = s.cut(need-freed, from); !ok {
				break
			}
		}
		bytes, count := t.evictSecond(number, s, from, far)
		freed += bytes
		n += count
	}
	return freed, n
}

const (
	minOffset = -1 << 63
	// If fewer than cutFrom records are due in the same second, eviction drops all of their payloads together. With more records,
	// it may drop only some.
	cutFrom = 64
	// minCutDivisor sets the smallest eviction: 1/32 of the bytes due in one second. Evicting scans all records of that second,
	// which is not worth the time for less.
	minCutDivisor = 32
)

// cut chooses which records of the second s lose their payloads in order to free need bytes: the returned record and all later
// ones. Records before the position least keep their payloads. ok is false if no record is left to choose.
func (s *second) cut(need int64, least place) (from place, ok bool) {
	var costs [msPerSecond]int64
	var total int64
	s.each(func(e entry, size int) {
		if e.ms >= least.ms {
			cost := Cost(size)
			costs[e.ms] += cost
			total += cost
		}
	})
	if total == 0 {
		return least, false
	}
	if s.len() < cutFrom || need >= total {
		return least, true
	}
	need = max(need, total/minCutDivisor)
	ms := msPerSecond - 1
	for ; ms > int(least.ms) && costs[ms] < need; ms-- {
		need -= costs[ms]
	}
	if costs[ms] <= 2*need {
		return place{offset: minOffset, ms: uint16(ms)}, true
	}
	return s.cutInstant(need, uint16(ms)), true
}

// cutInstant chooses which of the records due in millisecond ms lose their payloads in order to free need bytes:
// those from the returned offset on.
func (s *second) cutInstant(need int64, ms uint16) place {
	type sized struct{ offset, cost int64 }
	var all []sized
	s.each(func(e entry, size int) {
		if e.ms == ms {
			all = append(all, sized{e.offset, Cost(size)})
		}
	})
	byOffset := func(a, b sized) int { return cmp.Compare(a.offset, b.offset) }
	if !slices.IsSortedFunc(all, byOffset) {
		slices.SortFunc(all, byOffset)
	}
	i := len(all) - 1
	for ; i > 0 && all[i].cost < need; i-- {
		need -= all[i].cost
	}
	return place{offset: all[i].offset, ms: ms}
}

// each calls visit with every record in s and the size of its message. No record may have been removed from s yet.
func (s *second) each(visit func(e entry, size int)) {
	visit(s.firstEntry(), len(s.first))
	for i := range s.blocks {
		b := &s.blocks[i]
		for j, e := range b.entries {
			visit(e, len(b.slots[j]))
		}
	}
}

// evictSecond drops the payloads of the records in s that sort at or after from, and moves those records to the far tier. s must
// be the latest second of the near tier. The remaining records may be moved within s.
func (t *nearTier) evictSecond(number int64, s *second, from place, far *farTier) (freed int64, n int) {
	start := number * msPerSecond
	after := t.start()
	var kept *second
	all := s.len()
	for pos := range all {
		e, m := s.get(pos)
		if (place{offset: e.offset, ms: e.ms}).before(from) {
			rest := Entry{Offset: e.offset, Lane: e.lane, Message: m}
			if kept == nil {
				kept = newSecond(e.ms, &rest)
			} else {
				kept.add(e.ms, &rest)
			}
		} else {
			freed += Cost(len(m))
			n++
			far.add(record{due: start + int64(e.ms), offset: e.offset, lane: e.lane}, after)
		}
		if pos > 0 && pos%blockSize == 0 {
			t.size -= s.blocks[pos/blockSize-1].bytes()
			s.blocks[pos/blockSize-1] = block{}
		}
	}
	t.n -= n
	if kept == nil {
		t.forget(number)
		t.numbers.popMax()
		return freed, n
	}
	t.size += kept.bytes() - s.bytes()
	t.seconds[number] = kept
	t.last = nil
	return freed, n
}

// sweep removes the records for which drop returns true, and returns the sum of their Cost. It skips the records due in any
// second that pop has begun to deliver.
func (t *nearTier) sweep(drop func(Entry) bool) (freed int64) {
	numbers := t.numbers
	t.numbers = nil
	for _, number := range numbers {
		if s := t.seconds[number]; s.low != draining {
			freed += t.sweepSecond(number, s, drop)
		}
		if t.seconds[number] != nil {
			t.numbers.push(number)
		}
	}
	return freed
}

func (t *nearTier) sweepSecond(number int64, s *second, drop func(Entry) bool) (freed int64) {
	var kept *second
	for pos := range s.len() {
		at, m := s.get(pos)
		switch e := (Entry{Due: number*msPerSecond + int64(at.ms), Offset: at.offset, Lane: at.lane, Message: m}); {
		case drop(e):
			freed += Cost(len(m))
			t.n--
		case kept == nil:
			kept = newSecond(at.ms, &e)
		default:
			kept.add(at.ms, &e)
		}
	}
	if kept == nil {
		t.forget(number)
	} else {
		t.size += kept.bytes() - s.bytes()
		t.seconds[number] = kept
		t.last = nil
	}
	return freed
}

// sweep removes the records for which drop returns true, by encoding all other records again.
func (f *farTier) sweep(drop func(Entry) bool) {
	heaps := f.heaps
	s := takeScratch()
	defer s.release()
	f.clear()
	for level, h := range heaps {
		// Sort the chunks by key, because the loop below joins neighbours and the joined chunks should not overlap.
		slices.SortFunc(h, func(a, b *chunk) int {
			return compareKeys(record{due: a.min.Due, offset: a.min.Offset}, record{due: b.min.Due, offset: b.min.Offset})
		})
		for _, c := range h {
			s.records = slices.DeleteFunc(c.records(s.records[:0]), func(r record) bool { return drop(r.entry()) })
			c.data = nil
			f.n += len(s.records)
			switch {
			case len(s.records) == 0:
			case c.bin == nil:
				f.loose(s.records)
			default:
				f.put(f.bin(s.records[0].due, level), s.records...)
			}
		}
	}
	if c, _ := f.first(); c != nil {
		f.min = c.min
	}
}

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
