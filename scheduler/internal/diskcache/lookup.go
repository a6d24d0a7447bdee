package diskcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

const (
	// A lookup waits for a fill only while the cache writes a run at least every stalledAfter, and not too slowly.
	stalledAfter = 2 * time.Second
	// After a lookup has waited for a fill in vain, the partition's lookups do not wait for waitBackoff.
	waitBackoff = 10 * time.Second
)

// Deliver takes records from a lookup. They are valid until release, which may be called at most once, from any goroutine.
type Deliver func(records []delay.Record, release func())

// Lookup is one search for payloads.
type Lookup struct {
	partition *Partition
	parts     []lookupPart
	fills     bool          // the lookup requests fills and waits for them
	diskTime  time.Duration // how much longer the lookup may wait for the disk
	misses    int           // the wanted records that belong in the cache, and have not been delivered

	promptRuns uint64    // the last value seen of Cache.promptRuns
	stallsAt   time.Time // stalledAfter from then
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
func (l *Lookup) Read(ctx context.Context, fillTimeout time.Duration, deliver Deliver) {
	c := l.partition.cache
	deadline := time.Now().Add(fillTimeout)
	for _, part := range l.parts {
		l.misses += l.requestMissing(part)
	}
	var blocks []blockRef // A run may have few of the records, so a read takes those of several.
	readUntil := func(left int) {
		for len(blocks) > left && ctx.Err() == nil {
			blocks = l.readSome(ctx, blocks, deliver)
		}
	}
	for _, part := range l.parts {
		if filled := l.expectedFill(part.section); filled != nil {
			readUntil(0)
			l.awaitFill(ctx, part.section, filled, deadline)
		}
		blocks = append(blocks, c.locate(part)...)
		readUntil(blocksPerRead)
	}
	readUntil(0)
	if ctx.Err() == nil {
		c.metrics.misses.Add(float64(max(l.misses, 0)))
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

// expectedFill returns the channel of a requested fill of s, or nil unless that is worth waiting for.
func (l *Lookup) expectedFill(s *section) <-chan struct{} {
	p := l.partition
	now := time.Now()
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	if !l.fills || !p.mayFillLocked(now) || now.Before(p.waitAt) {
		return nil
	}
	return s.filled
}

// awaitFill waits for a fill of s, because the caller would otherwise read the same part of the log beside it.
func (l *Lookup) awaitFill(ctx context.Context, s *section, filled <-chan struct{}, deadline time.Time) {
	c := l.partition.cache
	for goesOn := true; goesOn; {
		select {
		case <-filled:
			return
		case <-ctx.Done():
			return
		case <-time.After(max(l.fillTime(deadline), time.Millisecond)):
		}
		goesOn = l.fillTime(deadline) > 0 && l.expectedFill(s) != nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l.partition.waitAt = time.Now().Add(waitBackoff)
}

// fillTime returns how much longer the lookup may wait for fills, unless they make progress meanwhile.
func (l *Lookup) fillTime(deadline time.Time) time.Duration {
	runs := l.partition.cache.promptRuns.Load()
	if l.stallsAt.IsZero() || runs > l.promptRuns {
		l.promptRuns = runs
		l.stallsAt = time.Now().Add(stalledAfter)
	}
	return min(time.Until(deadline), time.Until(l.stallsAt))
}

// blockRef says where a block was at the time of a lookup. Its pages may have been reused since.
type blockRef struct {
	part            lookupPart
	file            File
	runID           uint64
	pages           []page
	least, greatest bucket.Key // of its wanted records
}

// locate returns the blocks that hold wanted records, in due order.
func (c *Cache) locate(part lookupPart) (blocks []blockRef) {
	s := part.section
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health.reads.active(time.Now()) {
		return nil
	}
	byFirst := func(b blockRef, first bucket.Key) int { return compareKeys(b.pages[0].first, first) }
	for _, w := range part.wanted {
		k := keyOf(w)
		block := s.find(k)
		if block == nil {
			continue
		}
		i, seen := slices.BinarySearchFunc(blocks, block[0].first, byFirst)
		switch {
		case !seen:
			blocks = slices.Insert(blocks, i, blockRef{part: part, file: c.file, runID: s.run.id, pages: slices.Clone(block), least: k, greatest: k})
		case k.Less(blocks[i].least):
			blocks[i].least = k
		case blocks[i].greatest.Less(k):
			blocks[i].greatest = k
		}
	}
	return blocks
}

func compareKeys(a, b bucket.Key) int {
	return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Offset, b.Offset))
}

const (
	// A lookup may wait for the disk for readTimeout, plus pageTime for each page. Kafka is faster than a slower disk. The timeout
	// is well below the lead of a prefetch.
	readTimeout = time.Second
	pageTime    = 10 * time.Millisecond
	// A timeout passes in steps, so that one pause of the whole process is not blamed on the disk.
	timeoutSteps = 4
	// One read takes up to blocksPerRead blocks, which stays within readTimeout.
	blocksPerRead = 16
)

var errSlow = errors.New("the disk is too slow, or does not answer")

// readSome delivers the wanted records of the first blocks, and returns the other blocks. After a timeout, it returns none.
func (l *Lookup) readSome(ctx context.Context, blocks []blockRef, deliver Deliver) (rest []blockRef) {
	c := l.partition.cache
	buffer, ok := await(ctx, c, c.readBuffers)
	if !ok {
		return nil
	}
	results := make(chan readResult, 1)
	some := blocks[:min(len(blocks), blocksPerRead)]
	// A read cannot be interrupted, so it needs a goroutine that the lookup can leave behind.
	c.wg.Go(func() { results <- c.readBlocks(some, buffer) })
	result, ok := await(ctx, c, results)
	if !ok {
		return nil
	}
	rest = blocks[result.blocks:]
	l.diskTime = min(l.diskTime+time.Duration(result.pages)*pageTime, readTimeout) - result.took
	if l.diskTime < 0 {
		c.tooSlow()
		rest = nil
	}
	records := result.batch.decode()
	if len(records) == 0 {
		result.batch.release()
		return rest
	}
	c.metrics.hits.Add(float64(len(records)))
	l.misses -= len(records)
	deliver(records, result.batch.release)
	return rest
}

// await receives a value that depends on the disk, within readTimeout.
func await[T any](ctx context.Context, c *Cache, from <-chan T) (value T, ok bool) {
	for range timeoutSteps {
		select {
		case value = <-from:
			return value, true
		case <-ctx.Done():
			return value, false
		case <-time.After(readTimeout / timeoutSteps):
		}
	}
	c.tooSlow()
	return value, false
}

// tooSlow keeps all lookups off the disk for a while.
func (c *Cache) tooSlow() {
	c.mu.Lock()
	c.health.reads.fail(time.Now())
	c.mu.Unlock()
	c.failed(opRead, errSlow)
}

type readResult struct {
	batch         *batch
	blocks, pages int
	took          time.Duration // without the waits for a processor before and after the read
}

// readBlocks returns the wanted records of the first blocks, as far as they can be read, and gives the buffer back.
func (c *Cache) readBlocks(blocks []blockRef, buffer []byte) readResult {
	r := readResult{batch: batches.Get().(*batch)}
	for ; r.blocks < len(blocks) && !r.batch.full(c.sizes.page); r.blocks++ {
		b := blocks[r.blocks]
		r.pages += len(b.pages)
		buffer = slices.Grow(buffer[:0], len(b.pages)*c.sizes.page)
		began := time.Now()
		err := c.readBlock(b, buffer[:cap(buffer)], r.batch)
		r.took += time.Since(began)
		if err != nil {
			c.readFailed(b, fmt.Errorf("the block at byte %d %w", c.position(b.pages[0].number), err))
		}
	}
	c.readBuffers <- buffer
	return r
}

// readBlock adds the block's wanted records to a batch. It reads each part into its place in buffer.
func (c *Cache) readBlock(b blockRef, buffer []byte, to *batch) error {
	f := c.format(b.runID)
	if err := c.readRange(b, buffer, 0, f.directoryBytes()); err != nil {
		return err
	}
	segments, err := f.openDirectory(make([]segment, 0, maxPageBytes/segmentBytes), buffer[:f.directoryBytes()], b.pages[0].first)
	if err != nil {
		return fmt.Errorf("is damaged: %w", err)
	}
	segments = covering(segments, b.least, b.greatest)
	if err := c.readRange(b, buffer, segments[0].from, segments[len(segments)-1].to); err != nil {
		return err
	}
	for _, s := range segments {
		plain, err := f.openSegment(s, buffer[s.from:s.to])
		if err != nil {
			return fmt.Errorf("is damaged: %w", err)
		}
		to.addWanted(plain, b.part.wanted)
	}
	return nil
}

func (c *Cache) readRange(b blockRef, buffer []byte, from, to int) error {
	for size := c.sizes.page; from < to; {
		end := min(from-from%size+size, to)
		if _, err := b.file.ReadAt(buffer[from:end], c.position(b.pages[from/size].number)+int64(from%size)); err != nil {
			return fmt.Errorf("cannot be read: %w", err)
		}
		c.metrics.read.Add(float64(end - from))
		from = end
	}
	return nil
}

// readFailed drops the run of a block that could not be read. If the block was freed during the read, the disk is not at fault.
func (c *Cache) readFailed(b blockRef, err error) {
	s := b.part.section
	first := b.pages[0].first
	c.mu.Lock()
	block := s.run.find(first)
	exists := block != nil && block[0].first == first
	damaged := exists && s.run.id == b.runID
	if damaged {
		c.dropRunLocked(s)
	}
	c.mu.Unlock()
	if damaged {
		c.failed(opRead, err)
	}
}
