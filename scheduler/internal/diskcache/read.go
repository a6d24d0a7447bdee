package diskcache

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
)

const (
	// A lookup may wait for the disk for readTimeout, plus pageTime for each page. Kafka is faster than a slower disk. The timeout
	// is well below the lead of a prefetch.
	readTimeout = time.Second
	pageTime    = 10 * time.Millisecond
	// A timeout passes in steps, so that one pause of the whole process is not blamed on the disk.
	timeoutSteps = 4
	// pagesPerRead bounds the records that a lookup holds in memory.
	pagesPerRead = 2
)

var errSlow = errors.New("the disk is too slow, or does not answer")

// readSome reads the first n of the blocks and returns their wanted records. After a timeout, n includes all blocks.
func (l *Lookup) readSome(ctx context.Context, part lookupPart, blocks []blockRef) (_ []delay.Record, n int) {
	c := l.partition.cache
	pages := 0
	for ; n < len(blocks) && pages < pagesPerRead; n++ {
		pages += len(blocks[n].pages)
	}
	buffer, ok := await(ctx, c, c.readBuffers)
	if !ok {
		return nil, len(blocks)
	}
	results := make(chan readResult, 1)
	some := blocks[:n]
	// A read cannot be interrupted, so it needs a goroutine that the lookup can leave behind.
	c.wg.Go(func() { results <- c.readBlocks(part, some, buffer) })
	result, ok := await(ctx, c, results)
	if !ok {
		return nil, len(blocks)
	}
	l.diskTime = min(l.diskTime+time.Duration(pages)*pageTime, readTimeout) - result.took
	if l.diskTime < 0 {
		c.tooSlow()
		n = len(blocks)
	}
	return result.records, n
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
	records []delay.Record
	took    time.Duration // without the waits for a processor before and after the read
}

// readBlocks returns the wanted records of the blocks that can be read, and gives the buffer back.
func (c *Cache) readBlocks(part lookupPart, blocks []blockRef, buffer []byte) (r readResult) {
	for _, b := range blocks {
		buffer = slices.Grow(buffer[:0], len(b.pages)*c.sizes.page)
		began := time.Now()
		plain, err := c.readBlock(b, buffer)
		r.took += time.Since(began)
		if err != nil {
			c.readFailed(part.section, b, err)
			continue
		}
		r.records = appendWanted(r.records, plain, part)
	}
	c.readBuffers <- buffer
	return r
}

func (c *Cache) readBlock(b blockRef, buffer []byte) ([]byte, error) {
	buffer = buffer[:len(b.pages)*c.sizes.page]
	for i, p := range b.pages {
		if _, err := b.file.ReadAt(buffer[i*c.sizes.page:][:c.sizes.page], c.position(p.number)); err != nil {
			return nil, fmt.Errorf("read at byte %d: %w", c.position(p.number), err)
		}
	}
	c.metrics.read.Add(float64(len(buffer)))
	plain, err := c.aead.Open(buffer[:0], nonce(b.runID, b.pages[0].first), buffer, nil)
	if err != nil {
		return nil, fmt.Errorf("the block at byte %d is damaged: %w", c.position(b.pages[0].number), err)
	}
	return plain, nil
}

// readFailed drops the run of a block that could not be read. If the block was freed during the read, the disk is not at fault.
func (c *Cache) readFailed(s *section, b blockRef, err error) {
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

func appendWanted(dst []delay.Record, block []byte, part lookupPart) []delay.Record {
	for stored := firstRecord(block); len(stored) > 0; stored = firstRecord(block) {
		block = block[len(stored):]
		if _, wanted := search(part.wanted, offsetOf(stored)); wanted {
			dst = append(dst, decodeRecord(slices.Clone(stored)))
		}
	}
	return dst
}
