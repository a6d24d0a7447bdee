package diskcache

import (
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Source reads the records at ascending offsets from the log, and calls each with them in that order until it returns false.
// It may pass other records too, and omits those that the log no longer has. It runs on a goroutine of the cache.
type Source func(ctx context.Context, offsets []int64, recordBytes int64, each func(rec *delay.Record, due int64) bool) error

// Partition is one source partition's part of the cache. Only that partition's loop may call its methods, and none of them waits
// for I/O. A nil Partition caches nothing.
type Partition struct {
	cache  *Cache
	source Source

	// The loop owns these.
	growing      *section // the newest records; may be nil
	order        dueOrder
	sectionsEnd  int64 // no offset from here on is in sections
	unrequested  int64 // the latest due time in the sections for which no fill has been requested
	growingBelow int64 // the offset after the last one in growing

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
