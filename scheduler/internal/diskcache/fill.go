package diskcache

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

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
		if s.filled == nil {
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
	if slices.ContainsFunc(p.sections, func(s *section) bool { return s.filled != nil }) {
		p.enqueueLocked()
	}
}
