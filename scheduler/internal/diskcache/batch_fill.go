package diskcache

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

const (
	// copiers is how many runs from batches are written at once. Their memory comes from the headroom of a backlog.
	copiers = 2
	// copyTimeout is how long a batch may wait for the disk. Then a filler reads its records again.
	copyTimeout = 100 * time.Millisecond
	// A batch ends a section only if that has minBatchPages, because each run wastes a part of a page.
	minBatchPages = 4
)

// NoteBatch makes Add note the keys of the next batch, which has n records, for FillFromBatch. With 0, it notes none.
func (p *Partition) NoteBatch(n int) {
	if p != nil {
		p.noted = make([]bucket.Key, 0, n)
	}
}

// FillFromBatch fills the sections that lie within the noted batch, which saves their second read. It keeps no record. It blocks
// for up to copyTimeout, so that the reader does not outrun the disk.
func (p *Partition) FillFromBatch(records []delay.Record) {
	if len(p.noted) == 0 {
		return
	}
	first := p.noted[0].Offset
	if p.endsWithBatch(first) {
		p.endSection()
	}
	c := p.cache
	deadline := time.Now().Add(copyTimeout)
	for _, s := range p.beginCopies(first) {
		if !c.takeCopier(deadline) {
			p.leaveToFiller(s)
			continue
		}
		b := builders.Get().(*builder)
		b.reset()
		b.addNoted(s, p.noted, records)
		c.wg.Go(func() {
			if !c.store(s, b) {
				p.leaveToFiller(s)
			}
			builders.Put(b)
			<-c.copying
		})
	}
}

// addNoted adds the section's records among those of a batch. The keys are those of some of the records, in the same order.
func (b *builder) addNoted(s *section, keys []bucket.Key, records []delay.Record) {
	for i := 0; i < len(records) && len(keys) > 0; i++ {
		if records[i].Offset != keys[0].Offset {
			continue
		}
		if s.pending.has(keys[0].Offset) { // No other fill can change the set meanwhile.
			b.add(s, &records[i], keys[0].Due)
		}
		keys = keys[1:]
	}
}

// endsWithBatch reports whether to end the growing section with the batch that begins at an offset. The next section then lies
// within the next batch.
func (p *Partition) endsWithBatch(first int64) bool {
	s := p.growing
	if s == nil || s.pending.from < first || !s.scattered() {
		return false
	}
	isRestOfLargeBatch := p.sectionsEnd > first
	return isRestOfLargeBatch || s.bytes >= minBatchPages*p.cache.sizes.page
}

// beginCopies returns the unfilled sections from an offset on, and makes lookups wait for them.
func (p *Partition) beginCopies(first int64) (sections []*section) {
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	if p.cache.health.writes.active(time.Now()) {
		return nil
	}
	for _, s := range p.sections[p.sectionIndexLocked(first-1)+1:] {
		if !s.requested {
			s.requested = true
			s.filled = make(chan struct{})
			s.fromBatch = true
			sections = append(sections, s)
		}
	}
	return sections
}

func (p *Partition) leaveToFiller(s *section) {
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	s.fromBatch = false
	if slices.Contains(p.sections, s) {
		p.enqueueLocked()
	}
}

// takeCopier reports whether a run may be written. After a timeout, nobody waits until the disk has taken a run promptly.
func (c *Cache) takeCopier(deadline time.Time) bool {
	select {
	case c.copying <- struct{}{}:
		return true
	default:
	}
	if c.promptRuns.Load() < c.waitFromRuns.Load() {
		return false
	}
	select {
	case c.copying <- struct{}{}:
		return true
	case <-time.After(time.Until(deadline)):
		c.waitFromRuns.Store(c.promptRuns.Load() + 1)
		return false
	}
}
