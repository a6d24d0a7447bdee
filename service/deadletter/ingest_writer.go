package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/recordview/mask"
)

// ingestBuffer is a bounded queue of incidents that have been read but not yet stored. Whatever arrives during one
// store transaction is written together in the next one.
type ingestBuffer struct {
	limit  int64
	memory *semaphore.Weighted // counts the bytes that are buffered or being written
	ready  chan struct{}       // has capacity 1; signalled when pages is not empty

	mu    sync.Mutex      // guards pages
	pages []*bufferedPage // in order of arrival
}

// bufferedPage holds incidents of one partition that wait to be stored. Consecutive reads of a partition are merged into one.
type bufferedPage struct {
	attempt *readAttempt
	page    Page
	size    int64
}

func newIngestBuffer(limit int64) *ingestBuffer {
	return &ingestBuffer{limit: limit, memory: semaphore.NewWeighted(limit), ready: make(chan struct{}, 1)}
}

// incidentSize is the estimated size of an incident in bytes, without its strings.
const incidentSize = 512

// sizeOf returns the bytes that a page counts against the buffer's limit.
func (b *ingestBuffer) sizeOf(p *Page) int64 {
	size := int64(incidentSize) // Charge memory even for a page without incidents, so that awaitEmpty waits for it too.
	for i := range p.Incidents {
		in := &p.Incidents[i]
		size += incidentSize + int64(len(in.Key)+len(in.Detail)+len(in.Class)+len(in.Message)+len(in.Target)+len(in.Doubt))
	}
	return min(size, b.limit)
}

// put adds a page of incidents to the buffer. It blocks while the buffer is full.
func (b *ingestBuffer) put(ctx context.Context, s *readAttempt, p Page) error {
	size := b.sizeOf(&p)
	if b.memory.Acquire(ctx, size) != nil {
		return context.Cause(ctx)
	}
	b.add(&bufferedPage{attempt: s, page: p, size: size})
	return nil
}

// tryPut is like put, but returns false instead of blocking. It overtakes no call of put.
func (b *ingestBuffer) tryPut(s *readAttempt, p Page) bool {
	size := b.sizeOf(&p)
	if !b.memory.TryAcquire(size) {
		return false
	}
	b.add(&bufferedPage{attempt: s, page: p, size: size})
	return true
}

// add appends a page of incidents to the buffer. It merges consecutive pages of a partition, so that one transaction saves the
// partition's offset only once. A page that reports a Kafka log truncation stays separate, because it deletes incidents.
func (b *ingestBuffer) add(next *bufferedPage) {
	defer wait.Signal(b.ready)
	b.mu.Lock()
	defer b.mu.Unlock()
	truncated := next.page.Next < next.page.From
	for _, s := range slices.Backward(b.pages) {
		if s.attempt != next.attempt {
			continue
		}
		if truncated || s.page.Next < s.page.From {
			break
		}
		s.page.Incidents = append(s.page.Incidents, next.page.Incidents...)
		s.page.Next = next.page.Next
		s.page.Epoch = next.page.Epoch
		s.page.Lost += next.page.Lost
		s.size += next.size
		return
	}
	b.pages = append(b.pages, next)
}

func (b *ingestBuffer) take() []*bufferedPage {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.pages
	b.pages = nil
	return all
}

// awaitEmpty waits until nothing is buffered or being written, or ctx ends.
func (b *ingestBuffer) awaitEmpty(ctx context.Context) {
	if b.memory.Acquire(ctx, b.limit) == nil {
		b.memory.Release(b.limit)
	}
}

const (
	// writeBackoff is the pause between writes while the store is unavailable. It doubles up to
	// maxWriteBackoff.
	writeBackoff    = 100 * time.Millisecond
	maxWriteBackoff = 10 * time.Second
	// writeTimeout limits one store transaction. A retry is safe even if the timed-out transaction did commit: the store then
	// rejects the repeated offsets with ErrMoved.
	writeTimeout = time.Minute
)

// ingestWriter writes the buffered incidents to the store, on one goroutine.
type ingestWriter struct {
	buffer  *ingestBuffer
	store   IngestStore
	metrics *readerMetrics
	mask    *mask.Mask
	notify  func([]News)
	err     atomic.Pointer[string] // set while writes find the store unavailable
}

func (w *ingestWriter) run(ctx context.Context) {
	for {
		select {
		case <-w.buffer.ready:
			w.writeAll(ctx, w.buffer.take())
		case <-ctx.Done():
			return
		}
	}
}

// writeAll stores buffered incidents in one transaction, retrying while the store is unavailable. If the store rejects the
// transaction, each partition's incidents are written separately, so that only the partition at fault is read again.
func (w *ingestWriter) writeAll(ctx context.Context, buffered []*bufferedPage) {
	for tries := 0; ; tries++ {
		buffered = w.dropRejected(buffered)
		if len(buffered) == 0 {
			return
		}
		news, err := w.add(ctx, buffered)
		switch {
		case err == nil:
			w.written(buffered, news)
			return
		case isUnavailable(err):
			if !wait.Sleep(ctx, wait.Backoff(writeBackoff, maxWriteBackoff, tries)) {
				return
			}
		case ctx.Err() != nil:
			return
		case len(buffered) == 1:
			buffered[0].attempt.reject(err)
		default:
			for i := range buffered {
				w.writeAll(ctx, buffered[i:i+1:i+1])
			}
			return
		}
	}
}

// dropRejected discards buffered incidents that follow a write which the store rejected. They will be read from Kafka again.
func (w *ingestWriter) dropRejected(buffered []*bufferedPage) []*bufferedPage {
	var left []*bufferedPage
	for _, s := range buffered {
		if s.attempt.rejected.Load() {
			w.buffer.memory.Release(s.size)
			continue
		}
		left = append(left, s)
	}
	return left
}

func (w *ingestWriter) add(ctx context.Context, buffered []*bufferedPage) ([]News, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	pages := make([]Page, len(buffered))
	for i, s := range buffered {
		pages[i] = s.page
	}
	news, err := w.store.Add(ctx, pages)
	if trackAvailability(&w.err, err) != nil && !errors.Is(err, ErrMoved) {
		err = fmt.Errorf("store dead letters: %w", err)
	}
	return news, err
}

// written updates positions and metrics after a committed transaction, and reports the changed error groups.
func (w *ingestWriter) written(buffered []*bufferedPage, news []News) {
	for _, s := range buffered {
		p := s.attempt.partition
		p.stored.Store(s.page.Next)
		p.storeErr.Store(nil)
		w.metrics.written(&s.page)
		w.buffer.memory.Release(s.size)
	}
	for i := range news {
		maskGroup(w.mask, &news[i].Group)
	}
	if len(news) > 0 {
		w.notify(news)
	}
}
