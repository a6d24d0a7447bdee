package diskcache

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// One read from Kafka fills up to sectionsPerFill sections, because it wastes a part of a batch at each end. Then it is the next
// partition's turn.
const sectionsPerFill = 16

// fill is one read of a partition's log. Only its filler uses it.
type fill struct {
	partition   *Partition
	offsets     []int64 // ascending
	recordBytes int64
	parts       []fillPart // those that are not written yet
}

// fillPart is one section of a fill.
type fillPart struct {
	section *section
	last    int64 // the highest offset to read
}

func (c *Cache) runFiller(ctx context.Context) {
	for ctx.Err() == nil {
		fillCtx, cancel := context.WithCancel(ctx)
		f, retry := c.nextFill(cancel)
		if f != nil {
			c.finishFill(f, c.runFill(fillCtx, f))
		} else {
			select {
			case <-c.queued:
			case <-retry:
			case <-ctx.Done():
			}
		}
		cancel()
	}
}

// nextFill takes a partition from the queue. If those in the queue must wait after a failure, it returns when to ask again.
func (c *Cache) nextFill(cancel context.CancelFunc) (_ *fill, retry <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil, nil
	}
	now := time.Now()
	i := slices.IndexFunc(c.queue, func(p *Partition) bool { return p.mayFillLocked(now) })
	if i < 0 {
		return nil, time.After(minBackoff)
	}
	f := &fill{partition: c.queue[i]}
	c.queue = slices.Delete(c.queue, i, i+1)
	f.partition.cancelFill = cancel
	for _, s := range f.partition.sections {
		if !s.awaitsFiller() {
			continue
		}
		f.offsets = s.pending.appendTo(f.offsets)
		f.recordBytes = int64(s.bytes / s.records)
		f.parts = append(f.parts, fillPart{section: s, last: f.offsets[len(f.offsets)-1]})
		if len(f.parts) == sectionsPerFill || len(f.offsets) > c.sizes.run/64 { // The offsets take an eighth of a run's memory.
			break
		}
	}
	return f, nil
}

func (p *Partition) mayFillLocked(now time.Time) bool {
	return !now.Before(p.fetchAt) && !p.cache.health.writes.active(now)
}

// runFill reads the sections of f and writes their runs. It returns an error only if the log could not be read.
func (c *Cache) runFill(ctx context.Context, f *fill) error {
	if len(f.parts) == 0 {
		return nil
	}
	b := builders.Get().(*builder)
	defer builders.Put(b)
	b.reset()
	// writeBelow writes the sections that end below an offset, and reports whether any are left to read.
	writeBelow := func(offset int64) bool {
		for len(f.parts) > 0 && f.parts[0].last < offset {
			if !c.store(f.parts[0].section, b) {
				f.parts = nil
				break
			}
			b.reset()
			f.parts = f.parts[1:]
		}
		return len(f.parts) > 0
	}
	err := f.partition.source(ctx, f.offsets, f.recordBytes, func(rec *delay.Record, due int64) bool {
		if !writeBelow(rec.Offset) {
			return false
		}
		if _, wanted := slices.BinarySearch(f.offsets, rec.Offset); wanted {
			b.add(f.parts[0].section, rec, due)
		}
		return true
	})
	if ctx.Err() != nil {
		return nil
	}
	if err == nil {
		writeBelow(f.offsets[len(f.offsets)-1] + 1)
	}
	return err
}

func (c *Cache) finishFill(f *fill, err error) {
	p := f.partition
	if err != nil { // The partition's own reads report what is wrong with Kafka.
		c.log.Debug("the payload cache cannot be filled", zap.Error(err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		p.fetchAt = time.Now().Add(minBackoff)
	}
	p.cancelFill = nil
	p.inQueue = false
	if slices.ContainsFunc(p.sections, (*section).awaitsFiller) {
		p.enqueueLocked()
	}
}

const (
	sortEntryBytes = 24
	// A block grows by another page if ending it would leave more than 1/paddingDivisor of it unused.
	paddingDivisor = 8
)

// builder collects the records of one run.
type builder struct {
	data    []byte // stored records, in offset order
	entries []sortEntry
	block   []byte
}

var builders = sync.Pool{New: func() any { return new(builder) }}

type sortEntry struct {
	key      bucket.Key
	from, to int32 // the record's place in builder.data
}

func (b *builder) reset() {
	b.data = b.data[:0]
	b.entries = b.entries[:0]
}

func (b *builder) add(s *section, rec *delay.Record, due int64) {
	if cap(b.data) < s.bytes {
		b.data = make([]byte, 0, s.bytes)
	}
	if cap(b.entries) < s.records {
		b.entries = make([]sortEntry, 0, s.records)
	}
	from := len(b.data)
	if from+storedSize(rec) > s.bytes { // A truncation has put larger records at these offsets.
		return
	}
	b.data = appendRecord(b.data, rec)
	b.entries = append(b.entries, sortEntry{bucket.Key{Due: due, Offset: rec.Offset}, int32(from), int32(len(b.data))})
}

// layOut sorts the records and divides them into blocks.
func (b *builder) layOut(limits sizes, overhead int) (pages []page) {
	pageBytes := limits.page
	slices.SortFunc(b.entries, func(x, y sortEntry) int { return compareKeys(x.key, y.key) })
	var start, free int // the current block's first page and unused bytes
	for _, e := range b.entries {
		size := int(e.to - e.from)
		blockBytes := (len(pages) - start) * pageBytes
		mayEnd := free <= blockBytes/paddingDivisor || blockBytes >= limits.run/8 // A reader holds a whole block.
		if size > free && mayEnd {
			start = len(pages)
			pages = append(pages, page{first: e.key, number: noPage})
			free = pageBytes - overhead
		}
		for ; size > free; free += pageBytes {
			pages = append(pages, page{first: pages[start].first, number: noPage})
		}
		free -= size
		pages[start].live++
	}
	return slices.Clone(pages) // without spare capacity
}

// store writes the records in b as the run of s. If the disk fails, it returns false and the section stays requested.
func (c *Cache) store(s *section, b *builder) bool {
	id := c.runs.Add(1)
	r := run{id: id, pages: b.layOut(c.sizes, c.format(id).overhead()), end: bucket.Endless}
	written := c.withFile(func(f File) error {
		signal(c.writing)
		if lacking := c.allocate(s, &r); lacking != "" {
			c.full(lacking)
		}
		began := time.Now()
		err := c.write(f, &r, b)
		if err == nil && time.Since(began) <= time.Duration(len(r.pages))*pageTime {
			c.promptRuns.Add(1)
		}
		return err
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if !written {
		c.freeLocked(r.pages)
		c.health.writes.fail(time.Now())
		return false
	}
	c.health.writes.last = 0
	c.publishLocked(s, r, b.entries)
	return true
}

func (c *Cache) write(f File, r *run, b *builder) error {
	for entries := b.entries; len(entries) > 0 && entries[0].key.Less(r.end); {
		block := r.find(entries[0].key)
		size := len(block) * c.sizes.page
		b.block = slices.Grow(b.block[:0], size)[:size]
		c.format(r.id).seal(b.block, b.data, entries[:block[0].live])
		entries = entries[block[0].live:]
		for i, p := range block {
			if _, err := f.WriteAt(b.block[i*c.sizes.page:][:c.sizes.page], c.position(p.number)); err != nil {
				return err
			}
		}
		c.metrics.written.Add(float64(size))
	}
	f.WriteBack() // Pages count against a container's memory limit, and the kernel can drop only those that are on the disk.
	return nil
}

// publishLocked makes a written run available to lookups. It leaves out the records that have ended meanwhile, and forgets those
// that the log did not have.
func (c *Cache) publishLocked(s *section, r run, entries []sortEntry) {
	found := offsetSet{from: s.pending.from, words: make([]uint64, len(s.pending.words))}
	for _, e := range entries {
		if s.pending.has(e.key.Offset) {
			found.add(e.key.Offset)
		} else if block := r.find(e.key); block != nil {
			c.releaseLocked(&r, block)
		}
	}
	s.pending = found
	s.run = r
	s.endFill()
	c.chargeLocked(s)
}

// A decoded record takes a few hundred bytes beside its payload, so small ones are limited by their number.
const batchRecords = 128

// batch has the records of one read. Its memory is reused, because the garbage collector has little room during a backlog.
type batch struct {
	stored  []byte
	n       int // records in stored
	records []delay.Record
	headers []delay.Header
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// full reports whether to read no further block, which bounds what a lookup holds in memory.
func (b *batch) full(pageBytes int) bool { return len(b.stored) >= pageBytes/2 || b.n >= batchRecords }

// addWanted copies the wanted records of a segment.
func (b *batch) addWanted(segment []byte, wanted []bucket.Wanted) {
	for len(segment) > 0 {
		stored := firstRecord(segment)
		segment = segment[len(stored):]
		if _, found := search(wanted, offsetOf(stored)); found {
			b.stored = append(b.stored, stored...)
			b.n++
		}
	}
}

// decode returns the records, which are valid until release.
func (b *batch) decode() []delay.Record {
	b.records = slices.Grow(b.records, b.n)
	for rest := b.stored; len(rest) > 0; {
		stored := firstRecord(rest)
		rest = rest[len(stored):]
		var rec delay.Record
		rec, b.headers = decodeRecord(stored, b.headers)
		b.records = append(b.records, rec)
	}
	return b.records
}

func (b *batch) release() {
	clear(b.records)
	clear(b.headers)
	*b = batch{stored: b.stored[:0], records: b.records[:0], headers: b.headers[:0]}
	batches.Put(b)
}
