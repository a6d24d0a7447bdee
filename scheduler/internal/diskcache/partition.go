package diskcache

import (
	"context"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sort"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Source reads the records at ascending offsets from the log, and calls each with them in that order until it returns false.
// It may pass other records too, and omits those that the log no longer has. It runs on a goroutine of the cache.
type Source func(ctx context.Context, offsets []int64, recordBytes int64, each func(rec *delay.Record, due int64) bool) error

// Partition is one source partition's part of the cache. Only that partition's loop may call its methods, and only FillFromBatch
// waits for I/O. A nil Partition caches nothing.
type Partition struct {
	cache  *Cache
	source Source

	// The loop owns these.
	growing      *section // the newest records; may be nil
	order        dueOrder
	sectionsEnd  int64 // no offset from here on is in sections
	unrequested  int64 // the latest due time in the sections for which no fill has been requested
	growingBelow int64 // the offset after the last one in growing

	noted []bucket.Key // the records of the current batch; see NoteBatch

	// Cache.mu guards these. Only the loop changes the slice.
	sections   []*section         // in offset order
	inQueue    bool               // the partition is in Cache.queue, or is being filled
	cancelFill context.CancelFunc // nil: not being filled
	fetchAt    time.Time          // no fill begins earlier, because the log could not be read
	waitAt     time.Time          // no lookup waits for a fill earlier, because one has waited in vain
}

// Open adds a partition to the cache.
func (c *Cache) Open(source Source) *Partition {
	p := &Partition{cache: c, source: source, unrequested: math.MinInt64}
	c.opened.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitions[p] = struct{}{}
	return p
}

// Reset discards the partition's records. Offsets may then begin again anywhere.
func (p *Partition) Reset() {
	if p == nil {
		return
	}
	p.growing = nil
	p.noted = nil
	p.order = dueOrder{}
	p.sectionsEnd = 0
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	for _, s := range p.sections {
		p.cache.emptyLocked(s)
	}
	p.sections = nil
	if p.cancelFill != nil {
		p.cancelFill()
	}
}

// emptyLocked frees all that a section holds. A fill that is under way then finds none of its records pending.
func (c *Cache) emptyLocked(s *section) {
	s.pending = offsetSet{from: s.pending.from}
	s.endFill()
	c.dropRunLocked(s)
}

// Close discards the partition's records and removes it from the cache.
func (p *Partition) Close() {
	if p == nil {
		return
	}
	p.Reset()
	p.cache.opened.Add(-1)
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	delete(p.cache.partitions, p)
}

// Add notes that a record is pending. It does not keep the record. Offsets must ascend from call to call.
func (p *Partition) Add(rec *delay.Record, due int64) {
	if p == nil {
		return
	}
	size := storedSize(rec)
	if size > p.cache.sizes.record {
		return
	}
	if p.growing != nil && !p.fits(rec.Offset, size) {
		p.endSection()
	}
	if p.growing == nil {
		p.growing = &section{pending: offsetSet{from: rec.Offset}}
	}
	s := p.growing
	if len(p.noted) < cap(p.noted) {
		p.noted = append(p.noted, bucket.Key{Due: due, Offset: rec.Offset})
	}
	s.pending.add(rec.Offset)
	s.lastDue = max(s.lastDue, due)
	s.records++
	s.bytes += size
	if p.order.add(due, size, p.orderDistance()) {
		s.outOfOrder++
	}
	p.growingBelow = rec.Offset + 1
}

func (p *Partition) fits(offset int64, size int) bool {
	s := p.growing
	memory := s.bytes + size + (s.records+1)*sortEntryBytes
	return memory <= p.cache.sizes.run && offset-s.pending.from < maxSectionOffsets
}

// orderDistance returns how many bytes a record may be out of place and still count as in due order. It is less than one
// prefetch takes, which shrinks with the number of partitions.
func (p *Partition) orderDistance() int {
	c := p.cache
	return min(c.sizes.run/2, int(2*c.cfg.Memory/c.opened.Load()))
}

// endSection ends the growing section, and keeps it if it is worth caching.
func (p *Partition) endSection() {
	s := p.growing
	p.growing = nil
	if s.pending.n == 0 || !s.scattered() {
		return
	}
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.indexBytes+s.memory() > c.sizes.index {
		return
	}
	c.chargeLocked(s)
	p.sections = append(p.sections, s)
	p.sectionsEnd = p.growingBelow
	p.unrequested = max(p.unrequested, s.lastDue)
}

// Remove notes that a record is no longer pending.
func (p *Partition) Remove(k bucket.Key) {
	switch {
	case p == nil:
	case k.Offset < p.sectionsEnd:
		p.removeFromSection(k)
	case p.growing != nil:
		p.growing.pending.remove(k.Offset)
	}
}

func (p *Partition) removeFromSection(k bucket.Key) {
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	i := p.sectionIndexLocked(k.Offset)
	if i < 0 {
		return
	}
	s := p.sections[i]
	if block := s.find(k); block != nil {
		c.releaseLocked(&s.run, block)
	}
	s.pending.remove(k.Offset)
	c.chargeLocked(s)
	if s.pending.n == 0 {
		c.emptyLocked(s)
		p.sections = slices.Delete(p.sections, i, i+1)
	}
}

// releaseLocked counts one record of a block as ended, and frees the block with its last.
func (c *Cache) releaseLocked(r *run, block []page) {
	block[0].live--
	if block[0].live == 0 {
		c.freeLocked(block)
		r.freed += len(block)
	}
}

// sectionIndexLocked returns the index of the last section that begins at or below offset, or -1.
func (p *Partition) sectionIndexLocked(offset int64) int {
	return sort.Search(len(p.sections), func(i int) bool { return p.sections[i].pending.from > offset }) - 1
}

// FillFrom starts to cache the sections that have records due at or after a time, because those have no payload in memory.
// It is cheap enough for every iteration of the loop.
func (p *Partition) FillFrom(due int64) {
	if p == nil || due > p.unrequested {
		return
	}
	p.unrequested = math.MinInt64
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	for _, s := range p.sections {
		switch {
		case s.requested:
		case s.lastDue >= due:
			p.requestLocked(s)
		default:
			p.unrequested = max(p.unrequested, s.lastDue)
		}
	}
}

func (p *Partition) requestLocked(s *section) {
	s.requested = true
	s.filled = make(chan struct{})
	p.enqueueLocked()
}

func (p *Partition) enqueueLocked() {
	if !p.inQueue {
		p.inQueue = true
		p.cache.queue = append(p.cache.queue, p)
		signal(p.cache.queued)
	}
}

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
	fromBatch bool          // that fill is not for a filler; see FillFromBatch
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
		s.fromBatch = false
	}
}

func (s *section) awaitsFiller() bool { return s.filled != nil && !s.fromBatch }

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

const pageEntryBytes = 24

// page is the index entry of one page of the file. Consecutive entries with the same first key form a block.
type page struct {
	first  bucket.Key // of the block's first record
	number int32      // the position in the file, or noPage
	live   int32      // the block's pending records; set in its first page
}

const noPage = -1

// run is the index of a section's records on disk, in due order. The zero value has none.
type run struct {
	id    uint64
	pages []page
	freed int        // entries whose page was freed
	end   bucket.Key // the records from here on were evicted
}

// find returns the pages of the block whose range of keys includes k, or nil.
func (r *run) find(k bucket.Key) []page {
	n := sort.Search(len(r.pages), func(i int) bool { return k.Less(r.pages[i].first) })
	if n == 0 || !k.Less(r.end) {
		return nil
	}
	if r.pages[n-1].number == noPage {
		return nil
	}
	return lastBlock(r.pages[:n])
}

func lastBlock(pages []page) []page {
	i := len(pages) - 1
	for i > 0 && pages[i-1].first == pages[i].first {
		i--
	}
	return pages[i:]
}

// cutLast removes the block that is due last, and returns its pages.
func (r *run) cutLast() []page {
	block := lastBlock(r.pages)
	r.pages = r.pages[:len(r.pages)-len(block)]
	r.end = block[0].first
	if block[0].number == noPage {
		r.freed -= len(block)
	}
	return block
}

// partial reports whether the run was written, and some of its records were evicted.
func (r *run) partial() bool { return r.id != 0 && r.end != bucket.Endless }

// compact frees the memory of unused entries once they are the majority.
func (r *run) compact() {
	if 2*(len(r.pages)-r.freed) >= cap(r.pages) {
		return
	}
	used := slices.DeleteFunc(r.pages, func(p page) bool { return p.number == noPage })
	r.pages = append([]page(nil), used...)
	r.freed = 0
}

// nonce is unique to a segment, because a run spans fewer than 2^32 offsets. So stale or misplaced pages fail authentication.
func nonce(runID uint64, first bucket.Key) []byte {
	b := byteOrder.AppendUint64(make([]byte, 0, 12), runID)
	return byteOrder.AppendUint32(b, uint32(first.Offset))
}

const orderSamples = 16

// dueOrder tells whether records arrive in due order. It compares each with one that is some distance back in the log. Small
// differences, as between concurrent producers, then do not count, and one distant timer affects only a few comparisons.
type dueOrder struct {
	samples   [orderSamples]int64 // a ring of due times
	taken     uint64
	untilNext int // bytes
}

// add reports whether a record is due before the one about distance bytes earlier.
func (o *dueOrder) add(due int64, size, distance int) (outOfOrder bool) {
	oldest := &o.samples[o.taken%orderSamples]
	outOfOrder = due < *oldest
	o.untilNext -= size
	if o.untilNext <= 0 {
		*oldest = due
		o.taken++
		// Vary the step, or delays that alternate could always be sampled at the shortest.
		o.untilNext = distance/orderSamples + int(o.taken%3)*size
	}
	return outOfOrder
}

// A stored record is:
//
//	size       4 bytes, including these
//	offset     8 bytes
//	timestamp  8 bytes
//	flag       1 byte: 1 for LogAppendTime
//	fields     the key, the value, and each header's key and value: 4 bytes of length plus 1 (0 for null), and the bytes
//
// It is not a delay.Message, which replaces a copy's timestamp and so cannot be judged again. Only blocks that this process has
// written pass authentication, so decoding checks nothing.
const (
	lengthBytes = 4
	offsetAt    = lengthBytes
	timestampAt = offsetAt + 8
	flagAt      = timestampAt + 8
	fieldsAt    = flagAt + 1
)

var byteOrder = binary.LittleEndian

func storedSize(rec *delay.Record) int {
	lengths := 2 * lengthBytes * (1 + len(rec.Headers))
	return fieldsAt + lengths + len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
}

func appendRecord(b []byte, rec *delay.Record) []byte {
	var flag byte
	if rec.AppendTime {
		flag = 1
	}
	b = byteOrder.AppendUint32(b, uint32(storedSize(rec)))
	b = byteOrder.AppendUint64(b, uint64(rec.Offset))
	b = byteOrder.AppendUint64(b, uint64(rec.Timestamp))
	b = append(b, flag)
	b = appendField(b, rec.Key)
	b = appendField(b, rec.Value)
	for _, h := range rec.Headers {
		b = appendField(b, h.Key)
		b = appendField(b, h.Value)
	}
	return b
}

func appendField(b, field []byte) []byte {
	if field == nil {
		return byteOrder.AppendUint32(b, 0)
	}
	b = byteOrder.AppendUint32(b, uint32(len(field))+1)
	return append(b, field...)
}

// firstRecord returns the stored record at the start of b.
func firstRecord(b []byte) []byte { return b[:byteOrder.Uint32(b)] }

func offsetOf(stored []byte) int64 { return int64(byteOrder.Uint64(stored[offsetAt:])) }

// decodeRecord returns a record without topic and partition. It shares memory with stored, and appends its headers to all.
func decodeRecord(stored []byte, all []delay.Header) (delay.Record, []delay.Header) {
	rest := stored[fieldsAt:]
	next := func() []byte {
		n := int(byteOrder.Uint32(rest)) - 1
		rest = rest[lengthBytes:]
		if n < 0 {
			return nil
		}
		field := rest[:n:n]
		rest = rest[n:]
		return field
	}
	rec := delay.Record{Offset: offsetOf(stored), Timestamp: int64(byteOrder.Uint64(stored[timestampAt:])), AppendTime: stored[flagAt] == 1}
	rec.Key = next()
	rec.Value = next()
	first := len(all)
	for len(rest) > 0 {
		key := next()
		all = append(all, delay.Header{Key: key, Value: next()})
	}
	if len(all) > first {
		rec.Headers = slices.Clip(all[first:])
	}
	return rec, all
}
