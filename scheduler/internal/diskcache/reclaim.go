package diskcache

import (
	"context"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	// The cache leaves 1/reserveDivisor of the file system free. The kubelet evicts pods from a nearly full disk, and does not see
	// that the cache's unlinked file is the cause.
	reserveDivisor = 5
	// reclaimInterval lets freed pages collect, so that neighbours are discarded together or reused first.
	reclaimInterval = time.Second
	// idleInterval is how often an empty cache tries its disk, so that a fault shows before a backlog needs the cache.
	idleInterval = time.Minute
	// Pages cannot be allocated while they are discarded, so at most 1/reclaimDivisor of them are at a time.
	reclaimDivisor = 64
)

// measure sets how many pages the disk has room for.
func (c *Cache) measure(f File) error {
	usable, total, err := f.Space()
	if err != nil {
		return fmt.Errorf("measure the free space: %w", err)
	}
	size := c.cfg.Size
	if total > 0 {
		size = min(size, max(usable-total/reserveDivisor, 0))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.diskLimit = int(size / int64(c.sizes.page))
	return nil
}

// runReclaimer returns space to the file system: that of freed pages, and that which its reserve lacks.
func (c *Cache) runReclaimer(ctx context.Context) {
	c.reclaim(ctx)
	for c.awaitReclaim(ctx) {
		c.reclaim(ctx)
	}
}

func (c *Cache) awaitReclaim(ctx context.Context) bool {
	c.mu.Lock()
	idle := c.file == nil
	c.mu.Unlock()
	if idle {
		select {
		case <-c.writing:
		case <-time.After(idleInterval):
		case <-ctx.Done():
		}
	}
	return wait.Sleep(ctx, reclaimInterval)
}

func (c *Cache) reclaim(ctx context.Context) {
	c.withFile(func(File) error {
		if c.shrink() {
			c.full(shortOfDisk)
		}
		return nil
	})
	for more := true; more && ctx.Err() == nil; {
		closeFile(c.takeFileIfEmpty())
		more = c.discardFreed()
	}
}

func (c *Cache) takeFileIfEmpty() File {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.space.used > 0 || c.fileUsers > 0 {
		return nil
	}
	f := c.file
	c.file = nil
	c.space = space{limit: c.space.limit, diskLimit: c.space.diskLimit}
	return f
}

// discardFreed turns some freed pages into holes, and reports whether there were more.
func (c *Cache) discardFreed() (more bool) {
	c.mu.Lock()
	f := c.file
	n := min(len(c.space.freed), c.space.diskLimit/reclaimDivisor+1)
	numbers := slices.Clone(c.space.freed[:n])
	c.space.freed = c.space.freed[n:]
	more = len(c.space.freed) > 0
	c.mu.Unlock()

	slices.Sort(numbers)
	var err error
	for rest := numbers; len(rest) > 0 && err == nil; {
		adjacent := 1
		for adjacent < len(rest) && rest[adjacent] == rest[adjacent-1]+1 {
			adjacent++
		}
		err = f.Discard(c.position(rest[0]), int64(adjacent)*int64(c.sizes.page))
		rest = rest[adjacent:]
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.holes = append(c.space.holes, numbers...)
	if err != nil {
		c.space.discardFailed = true
	}
	return more
}
