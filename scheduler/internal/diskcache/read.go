package diskcache

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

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
