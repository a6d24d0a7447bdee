package scheduler

import (
	"cmp"
	"context"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler/internal/pendingstore"
)

const (
	// maxFillWait is the longest that a pass waits for records that the cache is reading from Kafka, unless they are overdue.
	maxFillWait = 2 * time.Second
	// cheapInterval replaces passInterval for due records while the cache has everything, they are sent in log order, or
	// memory paces their passes (Store.HasEnoughToSend).
	cheapInterval = 10 * time.Millisecond
)

// lookupStream is the Stream of a cache lookup. Its batches have only Records, in no order: the absence of one means nothing.
type lookupStream struct {
	batches chan kafkaio.Batch
	cancel  context.CancelFunc
}

func (s lookupStream) Batches() <-chan kafkaio.Batch { return s.batches }

func (s lookupStream) Close() { s.cancel() }

// beginLookup begins the pass in the payload cache, and reports whether that may have any of its records.
func (r *refetcher) beginLookup() bool {
	find := r.cache.Find
	if r.isPriority {
		find = r.cache.FindStored
	}
	lookup := find(r.wanted)
	if lookup == nil {
		return false
	}
	ctx, cancel := context.WithCancel(context.Background())
	stream := lookupStream{batches: make(chan kafkaio.Batch), cancel: cancel}
	timeout := fillWait(r.wanted, r.clock.Now())
	r.stream = stream
	r.hits = make([]bool, len(r.wanted))
	r.lookups.Go(func() {
		defer close(stream.batches)
		lookup.Read(ctx, timeout, func(records []delay.Record, release func()) {
			select {
			case stream.batches <- kafkaio.Batch{Records: records, Release: release, Passed: len(records)}:
			case <-ctx.Done():
			}
		})
	})
	return true
}

// fillWait returns how long a pass may wait for the cache: half the time that any record has left, or by which it is overdue.
func fillWait(wanted []bucket.Wanted, now time.Time) time.Duration {
	timeout := never
	for _, w := range wanted {
		left := time.UnixMilli(w.Due).Sub(now)
		timeout = min(timeout, min(left, 2*maxFillWait).Abs()/2)
	}
	return timeout
}

func (r *refetcher) inLookup() bool { return r.hits != nil }

// applyHits gives pending records their payloads from the next part of the cache's batch.
func (r *refetcher) applyHits(store *pendingstore.Store) {
	for range min(len(r.unread), r.scale.Of(readChunk)) {
		rec := &r.unread[0]
		rec.Topic = r.claim.Topic
		rec.Partition = r.claim.Partition
		i, _ := slices.BinarySearchFunc(r.wanted, rec.Offset, func(w bucket.Wanted, at int64) int { return cmp.Compare(w.Offset, at) })
		result := r.offer(store, r.wanted[i])
		if r.blocked {
			return
		}
		r.hits[i] = result != pendingstore.Mismatch // Only Kafka can tell whether the log has changed.
		r.unread = r.unread[1:]
	}
	if len(r.unread) == 0 {
		r.endBatch()
		r.releaseKept()
	}
}

// streamEnded ends the pass, or continues it in Kafka with the records that the cache has missed.
func (r *refetcher) streamEnded(store *pendingstore.Store) {
	if r.inLookup() {
		r.endLookup()
		if len(r.wanted) > 0 {
			r.fetch(store)
			return
		}
		r.cheapAt = r.clock.Boot()
	}
	foundAll := len(r.wanted)+len(r.unconfirmed) == 0
	if foundAll && (store.RefetchesInLogOrder() || store.SendsOverdueInOrder()) {
		r.cheapAt = r.clock.Boot()
	}
	r.endPass(store)
}

// nextPassAt returns the earliest boot time for the next pass.
func (r *refetcher) nextPassAt(store *pendingstore.Store) time.Duration {
	if r.cheapAt != 0 && store.Refetching() > 0 {
		return r.cheapAt + cheapInterval
	}
	return r.notBefore
}

// endLookup ends the pass's lookup, if it has one. Only its misses stay wanted.
func (r *refetcher) endLookup() {
	if !r.inLookup() {
		return
	}
	r.stream.Close()
	var misses []bucket.Wanted // a new slice, because the lookup's goroutine may still read the old one
	for i, w := range r.wanted {
		if !r.hits[i] {
			misses = append(misses, w)
		}
	}
	r.wanted = misses
	r.hits = nil
}
