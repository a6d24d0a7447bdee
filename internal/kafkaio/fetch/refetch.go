package fetch

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

const (
	// minFetchBytes is the smallest fetch size. It works for any batch, because brokers always return the
	// first batch whole.
	minFetchBytes = 4 << 10
	// initialRecordBytes is the assumed size of a record, for sizing a refetch before any record was seen.
	initialRecordBytes = 512
)

// refetch holds the offset ranges whose records a stream must read again, and how far the stream has got.
type refetch struct {
	logSizes

	ranges   []kafkaio.Range
	at       int
	prefetch *prefetch // nil unless the ranges have a deadline
}

// Recall starts a stream that reads the given offset ranges of a partition again. It implements kafkaio.Recaller.
func (f *Fetcher) Recall(topic string, partition int32, id offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	ctx, cancel := f.scope()
	s := newStream(f, topic, partition, 0, cancel)
	s.id = id
	if f.opts.CallerRetries {
		s.staleBefore = time.Now().Add(-time.Nanosecond) // The clock may not move before the lookup.
	}
	s.refetch = &refetch{ranges: ranges, logSizes: logSizes{recordBytes: initialRecordBytes}, prefetch: newPrefetch(ranges, time.Now())}
	f.mu.Lock()
	defer f.mu.Unlock()
	if sizes, ok := f.sizes[connection.TopicPartition{Topic: topic, Partition: partition}]; ok {
		s.refetch.recordBytes = sizes.recordBytes
		s.refetch.expansion = sizes.expansion
		if s.refetch.prefetch != nil {
			s.refetch.logSizes = sizes
		}
	}
	if f.closed {
		return s
	}
	f.refetches.Add(1)
	s.seek()
	f.wg.Go(func() {
		defer f.refetches.Add(-1)
		s.run(ctx)
	})
	return s
}

func (r *refetch) done() bool { return r.at == len(r.ranges) }

// advance moves past the requested ranges that end at or below offset next, because they have been read.
// It does not move past a later range marked Exact, which must be read by a fetch that starts at the range's first offset.
func (r *refetch) advance(next int64) {
	for r.at < len(r.ranges) && r.ranges[r.at].Below <= next {
		r.at++
		if r.at < len(r.ranges) && r.ranges[r.at].Exact {
			return
		}
	}
}

// usableEnd returns the offset below which the decoded records may be delivered. Normally that is next, the offset at which
// decoding ended. But a range with Range.Exact needs a fetch of its own, so delivery stops before the next such range.
func (r *refetch) usableEnd(next int64) int64 {
	for i := r.at + 1; i < len(r.ranges) && r.ranges[i].From < next; i++ {
		if r.ranges[i].Exact {
			return r.ranges[i].From
		}
	}
	return next
}

// filter returns a function that tells the decoder which offsets are wanted: those in the ranges that are still to be read.
// If a range lists single offsets (Range.Only), just those are wanted.
func (r *refetch) filter() offsetFilter {
	ranges := r.ranges[r.at:]
	at := 0
	return func(first, last int64) bool {
		for len(ranges) > 0 && ranges[0].Below <= first {
			ranges = ranges[1:]
			at = 0
		}
		if len(ranges) == 0 || ranges[0].From > last {
			return false
		}
		only := ranges[0].Only
		if only == nil {
			return true
		}
		if at < len(only) && only[at] < first {
			at, _ = slices.BinarySearch(only, first)
		}
		// Also want the offsets first to last if they reach beyond the current range: they may include some of the next range.
		return at < len(only) && only[at] <= last || ranges[0].Below <= last
	}
}

func below(records []delay.Record, offset int64) []delay.Record {
	n := len(records)
	for n > 0 && records[n-1].Offset >= offset {
		n--
	}
	return records[:n]
}

// fetchSize estimates the bytes needed for the rest of the current range, so that a short range gets a small
// response.
func (r *refetch) fetchSize(from int64, maxBytes int32) int32 {
	span := (r.ranges[r.at].Below-from)*(r.recordBytes+r.recordBytes/4) + minFetchBytes/2
	return int32(min(max(span, r.batchBytes, minFetchBytes), int64(maxBytes)))
}

func (s *stream) seek() {
	r := s.refetch
	if r.done() {
		return
	}
	if r.prefetch != nil {
		s.seekWanted()
		return
	}
	s.next = max(s.next, r.ranges[r.at].From)
	if r.ranges[r.at].Exact {
		s.next = r.ranges[r.at].From
	}
	s.poll = pollQuick
	s.bytes = r.fetchSize(s.next, s.refetchSizeLimit())
}

// refetchPageBytes returns how many decompressed bytes of wanted records a running refetch may take from a response. Few refetches
// divide the size of a whole response, which saves round trips on a compressed log.
func (f *Fetcher) refetchPageBytes() int32 {
	return max(f.opts.refetchResponseBytes()/f.refetches.Load(), f.opts.PartitionBytes)
}

// refetchSizeLimit returns how much of the log holds about refetchPageBytes of wanted records.
func (s *stream) refetchSizeLimit() int32 {
	limit := int64(s.fetcher.opts.PartitionBytes)
	compressed := int64(float64(s.fetcher.refetchPageBytes()) / max(s.refetch.expansion, 1))
	return int32(min(max(compressed, s.refetch.batchBytes, minFetchBytes), limit))
}

// decodeRefetched returns the wanted records of a fetch at an offset. Records beyond refetchPageBytes need another fetch.
// If lend is set, they may point into the response until release is called. If release is nil, they are copies.
func (s *stream) decodeRefetched(part *partitionData, from int64, lend bool) (p page, release func()) {
	data := share(part)
	defer data.release()
	limit := pageLimit(s.fetcher.refetchPageBytes())
	s.fetcher.decoders.run(part, func() {
		into := s.fetcher.buffers.get()
		p = decodeInto(into, s.topic, s.partition, from, part.withLimit(s.fetcher.opts.MaxDecompressedBatch), s.refetch.filter(), limit)
		if lend && len(p.records) > 0 {
			release = data.batch(&s.fetcher.buffers, into, p.records).Release
			return
		}
		p.records = slices.Clip(copyOut(p.records)) // Without records, it would be the buffer's slice.
		s.fetcher.buffers.put(into)
	})
	s.start = part.LogStartOffset
	s.end = stableEnd(part)
	s.beyond = false
	s.fetcher.metrics.refetched.Add(float64(p.scanned))
	s.fetcher.metrics.refetchedBytes.Add(float64(len(part.records)))
	s.refetch.measure(part.records)
	if p.scanned > 0 {
		s.refetch.expansion = float64(payloadBytes(p.records)) / float64(int64(p.scanned)*s.refetch.recordBytes)
	}
	return p, release
}

func (s *stream) handleRefetch(ctx context.Context, part *partitionData) {
	p, release := s.decodeRefetched(part, s.next, s.refetch.prefetch != nil || s.fetcher.opts.LendRecalled)
	switch {
	case p.next > s.next:
	case p.err != nil:
		s.handleRequestError(ctx, p.err)
		return
	case s.end <= s.next:
		s.fail(ctx, errBeyondEnd(s.next, s.end))
		return
	default:
		s.handleEmpty(ctx, part)
		return
	}
	from := s.next
	s.next = s.refetch.usableEnd(p.next)
	s.deliverRefetched(ctx, kafkaio.Batch{From: from, Records: below(p.records, s.next), Release: release, Passed: p.scanned})
}

// deliverRefetched delivers the wanted records below s.next, and moves on to the next ones.
func (s *stream) deliverRefetched(ctx context.Context, b kafkaio.Batch) {
	r := s.refetch
	s.failure.clear()
	s.deliver(ctx, b)
	s.fetcher.setSizes(s.topic, s.partition, r.logSizes)
	r.advance(s.next)
	s.seek()
}

// skipDeleted skips the requested offsets that Kafka has deleted, and reports them to the stream's reader as lost.
func (s *stream) skipDeleted(ctx context.Context, bounds connection.Bounds) {
	from := s.next
	s.start = bounds.Start
	s.end = bounds.Stable
	s.next = bounds.Start
	s.failure.clear()
	s.deliver(ctx, kafkaio.Batch{From: from, Lost: bounds.Start - from})
	for !s.refetch.done() && s.refetch.ranges[s.refetch.at].Below <= bounds.Start {
		s.refetch.at++
	}
	s.seek()
}

func (f *Fetcher) setSizes(topic string, partition int32, sizes logSizes) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sizes[connection.TopicPartition{Topic: topic, Partition: partition}] = sizes
}
