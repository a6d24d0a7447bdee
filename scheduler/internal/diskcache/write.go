package diskcache

import (
	"slices"
	"sync"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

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
