package diskcache

import "container/heap"

// A shortage says how to make room for the records that do not fit.
type shortage string

const (
	shortOfSize   shortage = "raise memory.cache_size"
	shortOfMemory shortage = "raise memory.budget"
	shortOfDisk   shortage = "free space on the disk of memory.cache_dir"
)

// space allocates the pages of the file, which never grows beyond limit pages.
type space struct {
	limit, length, used int
	diskLimit           int     // the pages that leave the file system its reserve; at most limit
	freed               []int32 // unused pages that still take disk space
	holes               []int32
	discardFailed       bool // holes take disk space too
}

// available returns how many more pages may be used. It is negative if others have filled the disk.
func (s *space) available() int {
	if s.discardFailed && s.length > s.diskLimit { // Only closing the file returns its space.
		return -s.used
	}
	return s.diskLimit - s.length + len(s.freed) + len(s.holes)
}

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

// shortageLocked returns what is lacking for n more pages, or "" if they fit.
func (c *Cache) shortageLocked(n int) shortage {
	fit := n <= c.space.available()
	switch {
	case !fit && c.space.diskLimit < c.space.limit:
		return shortOfDisk
	case !fit:
		return shortOfSize
	case c.indexBytes+int64(n)*pageEntryBytes > c.sizes.index-c.sizes.index/8: // The rest is for new sections.
		return shortOfMemory
	}
	return ""
}

// allocate gives pages to r, which replaces the run of s. If they do not fit, it evicts the blocks that are due last, which may
// be those of r, and returns what is lacking.
func (c *Cache) allocate(s *section, r *run) shortage {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropRunLocked(s)
	lacking := c.shortageLocked(len(r.pages))
	if lacking != "" {
		c.evictLocked(r)
	}
	for i := range r.pages {
		r.pages[i].number = c.space.take()
	}
	r.freed = 0
	return lacking
}

func (c *Cache) evictLocked(r *run) {
	latest := c.latestLocked()
	for len(r.pages) > 0 && c.shortageLocked(len(r.pages)) != "" {
		if len(latest) == 0 || latest[0].run.lastDue() <= r.lastDue() {
			r.cutLast()
		} else {
			c.evictLastLocked(&latest)
		}
	}
}

// shrink evicts the blocks that are due last until the rest fit on the disk, and reports whether there were any.
func (c *Cache) shrink() (evicted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.space.available() >= 0 {
		return false
	}
	latest := c.latestLocked()
	for len(latest) > 0 && c.space.available() < 0 {
		c.evictLastLocked(&latest)
		evicted = true
	}
	return evicted
}

func (c *Cache) latestLocked() (latest latestFirst) {
	for p := range c.partitions {
		for _, s := range p.sections {
			if len(s.run.pages) > 0 {
				latest = append(latest, s)
			}
		}
	}
	heap.Init(&latest)
	return latest
}

func (c *Cache) evictLastLocked(latest *latestFirst) {
	s := heap.Pop(latest).(*section)
	c.freeLocked(s.run.cutLast())
	c.chargeLocked(s)
	if len(s.run.pages) > 0 {
		heap.Push(latest, s)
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

func (c *Cache) position(number int32) int64 { return int64(number) * int64(c.sizes.page) }
