package diskcache

import (
	"container/heap"
	"context"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	// reclaimDelay lets freed pages collect, so that neighbours are discarded together or reused first.
	reclaimDelay = time.Second
	// Pages cannot be allocated while they are discarded, so at most 1/reclaimDivisor of them are at a time.
	reclaimDivisor = 64
)

// space allocates the pages of the file, which never grows beyond limit pages.
type space struct {
	limit, length, used int
	freed               []int32 // unused pages that still take disk space
	holes               []int32
}

func (s *space) available() int { return s.limit - s.length + len(s.freed) + len(s.holes) }

func (s *space) take() int32 {
	s.used++
	for _, list := range []*[]int32{&s.freed, &s.holes} {
		if len(*list) > 0 {
			number := (*list)[0]
			*list = (*list)[1:]
			return number
		}
	}
	s.length++
	return int32(s.length - 1)
}

// Used returns the bytes on disk that hold pending records.
func (c *Cache) Used() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.space.used) * int64(c.sizes.page)
}

func (c *Cache) freeLocked(pages []page) {
	for i := range pages {
		if p := &pages[i]; p.number != noPage {
			c.space.freed = append(c.space.freed, p.number)
			c.space.used--
			p.number = noPage
			signal(c.freed)
		}
	}
}

func (c *Cache) dropRunLocked(s *section) {
	c.freeLocked(s.run.pages)
	s.run = run{}
	c.chargeLocked(s)
}

// chargeLocked brings Cache.indexBytes up to date after a change to s.
func (c *Cache) chargeLocked(s *section) {
	s.run.compact()
	c.indexBytes -= s.charged
	s.charged = 0
	if s.pending.n > 0 {
		s.charged = s.memory()
	}
	c.indexBytes += s.charged
}

// shortageLocked returns the setting that is too small for n more pages, or "" if they fit.
func (c *Cache) shortageLocked(n int) string {
	switch {
	case n > c.space.available():
		return "memory.cache_size"
	case c.indexBytes+int64(n)*pageEntryBytes > c.sizes.index-c.sizes.index/8: // The rest is for new sections.
		return "memory.budget"
	}
	return ""
}

// allocate gives pages to r, which replaces the run of s. If they do not fit, it evicts the blocks that are due last, which may
// be those of r, and returns the setting to raise.
func (c *Cache) allocate(s *section, r *run) (shortage string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropRunLocked(s)
	shortage = c.shortageLocked(len(r.pages))
	if shortage != "" {
		c.evictLocked(r)
	}
	for i := range r.pages {
		r.pages[i].number = c.space.take()
	}
	r.freed = 0
	return shortage
}

func (c *Cache) evictLocked(r *run) {
	var latest latestFirst
	for p := range c.partitions {
		for _, s := range p.sections {
			if len(s.run.pages) > 0 {
				latest = append(latest, s)
			}
		}
	}
	heap.Init(&latest)
	for len(r.pages) > 0 && c.shortageLocked(len(r.pages)) != "" {
		if len(latest) == 0 || latest[0].run.lastDue() <= r.lastDue() {
			r.cutLast()
			continue
		}
		s := heap.Pop(&latest).(*section)
		c.freeLocked(s.run.cutLast())
		c.chargeLocked(s)
		if len(s.run.pages) > 0 {
			heap.Push(&latest, s)
		}
	}
}

func (r *run) lastDue() int64 { return r.pages[len(r.pages)-1].first.Due }

// latestFirst is a heap of sections by the due time of their last block.
type latestFirst []*section

func (h latestFirst) Len() int           { return len(h) }
func (h latestFirst) Less(i, j int) bool { return h[i].run.lastDue() > h[j].run.lastDue() }
func (h latestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *latestFirst) Push(s any)        { *h = append(*h, s.(*section)) }

func (h *latestFirst) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// runReclaimer returns the space of freed pages to the file system.
func (c *Cache) runReclaimer(ctx context.Context) {
	for {
		select {
		case <-c.freed:
		case <-ctx.Done():
			return
		}
		more := wait.Sleep(ctx, reclaimDelay)
		for more && ctx.Err() == nil {
			closeFile(c.takeFileIfEmpty())
			more = c.discardFreed()
		}
	}
}

func (c *Cache) takeFileIfEmpty() File {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.space.used > 0 {
		return nil
	}
	f := c.file
	c.file = nil
	c.space = space{limit: c.space.limit}
	return f
}

// discardFreed turns some freed pages into holes, and reports whether there were more.
func (c *Cache) discardFreed() (more bool) {
	c.mu.Lock()
	f := c.file
	n := min(len(c.space.freed), c.space.limit/reclaimDivisor+1)
	numbers := slices.Clone(c.space.freed[:n])
	c.space.freed = c.space.freed[n:]
	more = len(c.space.freed) > 0
	c.mu.Unlock()

	slices.Sort(numbers)
	for rest := numbers; len(rest) > 0 && f != nil; {
		adjacent := 1
		for adjacent < len(rest) && rest[adjacent] == rest[adjacent-1]+1 {
			adjacent++
		}
		f.Discard(c.position(rest[0]), int64(adjacent)*int64(c.sizes.page))
		rest = rest[adjacent:]
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.holes = append(c.space.holes, numbers...)
	return more
}

func (c *Cache) position(number int32) int64 { return int64(number) * int64(c.sizes.page) }
