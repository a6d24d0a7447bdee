package diskcache

import (
	"cmp"
	"context"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// After a lookup has waited for a fill in vain, the partition's lookups do not wait for waitBackoff.
const waitBackoff = 10 * time.Second

// Lookup is one search for payloads.
type Lookup struct {
	partition *Partition
	parts     []lookupPart
	fills     bool          // the lookup requests fills and waits for them
	diskTime  time.Duration // how much longer the lookup may wait for the disk
}

// lookupPart has the wanted records in the offset range of one section.
type lookupPart struct {
	section *section
	wanted  []bucket.Wanted
}

// Find prepares a lookup of records, or returns nil if the cache can have none of them. wanted must be in offset order, and must
// not change afterwards.
func (p *Partition) Find(wanted []bucket.Wanted) *Lookup {
	if p == nil {
		return nil
	}
	if p.needsGrowing(wanted) {
		p.endSection()
	}
	return p.find(wanted, true)
}

// FindStored is like Find, for what is on the disk already. The lookup neither causes a fill nor waits for one.
func (p *Partition) FindStored(wanted []bucket.Wanted) *Lookup {
	if p == nil {
		return nil
	}
	return p.find(wanted, false)
}

func (p *Partition) find(wanted []bucket.Wanted, fills bool) *Lookup {
	l := &Lookup{partition: p, fills: fills, diskTime: readTimeout}
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	for _, s := range slices.Backward(p.sections) {
		i, _ := search(wanted, s.pending.from)
		if s.hasAny(wanted[i:]) {
			l.parts = append(l.parts, lookupPart{s, wanted[i:]})
		}
		wanted = wanted[:i]
	}
	if len(l.parts) == 0 {
		return nil
	}
	slices.Reverse(l.parts)
	return l
}

// needsGrowing reports whether to end the growing section early. Every prefetch would otherwise read it from Kafka.
func (p *Partition) needsGrowing(wanted []bucket.Wanted) bool {
	s := p.growing
	if s == nil || s.bytes < p.cache.sizes.page {
		return false
	}
	return s.scattered() && s.hasAny(wanted)
}

func (s *section) hasAny(wanted []bucket.Wanted) bool {
	return slices.ContainsFunc(wanted, func(w bucket.Wanted) bool { return s.pending.has(w.Offset) })
}

func search(wanted []bucket.Wanted, offset int64) (int, bool) {
	return slices.BinarySearchFunc(wanted, offset, func(w bucket.Wanted, offset int64) int { return cmp.Compare(w.Offset, offset) })
}

// Read passes the wanted records that the cache has to deliver, a few at a time and without topic and partition. Those with the
// same due time come in offset order. It waits up to fillTimeout for sections that are being filled. Any goroutine may call it, once.
func (l *Lookup) Read(ctx context.Context, fillTimeout time.Duration, deliver func([]delay.Record)) {
	c := l.partition.cache
	deadline := time.Now().Add(fillTimeout)
	misses := 0
	for _, part := range l.parts {
		misses += l.requestMissing(part)
	}
	for _, part := range l.parts {
		l.awaitFill(ctx, part.section, deadline)
		for blocks := c.locate(part); len(blocks) > 0 && ctx.Err() == nil; {
			records, n := l.readSome(ctx, part, blocks)
			blocks = blocks[n:]
			if len(records) > 0 {
				c.metrics.hits.Add(float64(len(records)))
				misses -= len(records)
				deliver(records)
			}
		}
	}
	if ctx.Err() == nil {
		c.metrics.misses.Add(float64(max(misses, 0)))
	}
}

// requestMissing requests a fill if the section's run lacks wanted records. It returns how many of them belong in the run.
func (l *Lookup) requestMissing(part lookupPart) (n int) {
	c := l.partition.cache
	s := part.section
	c.mu.Lock()
	defer c.mu.Unlock()
	complete := true
	for _, w := range part.wanted {
		if s.pending.has(w.Offset) {
			n++
			complete = complete && keyOf(w).Less(s.run.end)
		}
	}
	switch {
	case s.filled != nil, !l.fills:
	case complete:
		s.hits++
	case s.missed():
		l.partition.requestLocked(s)
	}
	return n
}

func keyOf(w bucket.Wanted) bucket.Key { return bucket.Key{Due: w.Due, Offset: w.Offset} }

// awaitFill waits for a requested fill of s, because the caller would otherwise read the same part of the log beside it.
func (l *Lookup) awaitFill(ctx context.Context, s *section, deadline time.Time) {
	p := l.partition
	now := time.Now()
	p.cache.mu.Lock()
	filled := s.filled
	likely := l.fills && p.mayFillLocked(now) && !now.Before(p.waitAt)
	p.cache.mu.Unlock()
	if filled == nil || !likely {
		return
	}
	select {
	case <-filled:
	case <-ctx.Done():
	case <-time.After(max(deadline.Sub(now), time.Millisecond)):
		p.cache.mu.Lock()
		defer p.cache.mu.Unlock()
		p.waitAt = time.Now().Add(waitBackoff)
	}
}

// blockRef says where a block was at the time of a lookup. Its pages may have been reused since.
type blockRef struct {
	file  File
	runID uint64
	pages []page
}

// locate returns the blocks that hold wanted records, in due order.
func (c *Cache) locate(part lookupPart) (blocks []blockRef) {
	s := part.section
	seen := map[int32]bool{}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health.reads.active(time.Now()) {
		return nil
	}
	for _, w := range part.wanted {
		if block := s.find(keyOf(w)); block != nil && !seen[block[0].number] {
			seen[block[0].number] = true
			blocks = append(blocks, blockRef{c.file, s.run.id, slices.Clone(block)})
		}
	}
	slices.SortFunc(blocks, func(a, b blockRef) int { return compareKeys(a.pages[0].first, b.pages[0].first) })
	return blocks
}

func compareKeys(a, b bucket.Key) int {
	return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Offset, b.Offset))
}
