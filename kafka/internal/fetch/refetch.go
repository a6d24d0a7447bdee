package fetch

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// minFetchBytes is the least that is asked for. The broker gives a whole batch if it is
	// the first of a response, however large.
	minFetchBytes = 4 << 10
	// initialRecordBytes is what a record is thought to take before any was seen.
	initialRecordBytes = 512
	// refetchBytes is how much of one response is decompressed; the rest is fetched again.
	refetchBytes = 32 << 20
)

// refetch is what a stream reads again.
type refetch struct {
	ranges      []scheduler.Range
	at          int
	recordBytes int64 // bytes of a record, an average
	batchBytes  int64 // bytes of the first batch of the last page: no less is ever given
}

// Recall implements scheduler.Recaller. It shares the machinery of Open, with a
// connection of its own.
func (f *Fetcher) Recall(topic string, partition int32, id offset.TopicID, ranges []scheduler.Range) scheduler.Stream {
	ctx, cancel := f.scope()
	s := newStream(f, topic, partition, 0, cancel)
	s.id = id
	s.refetch = &refetch{ranges: ranges, recordBytes: initialRecordBytes}
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.sizes[connection.TopicPartition{Topic: topic, Partition: partition}]; n > 0 {
		s.refetch.recordBytes = n
	}
	s.seek()
	if !f.closed {
		f.wg.Go(func() { s.run(ctx) })
	}
	return s
}

// done says that nothing is left to read.
func (r *refetch) done() bool { return r.at == len(r.ranges) }

// advance leaves behind the ranges that end at or below an offset, but none that has to be
// fetched exactly.
func (r *refetch) advance(next int64) {
	for r.at < len(r.ranges) && r.ranges[r.at].Below <= next {
		r.at++
		if r.at < len(r.ranges) && r.ranges[r.at].Exact {
			return
		}
	}
}

// usableEnd is how far a page up to next serves: up to the next range that has to be fetched
// exactly.
func (r *refetch) usableEnd(next int64) int64 {
	for i := r.at + 1; i < len(r.ranges) && r.ranges[i].From < next; i++ {
		if r.ranges[i].Exact {
			return r.ranges[i].From
		}
	}
	return next
}

// filter are the offsets within the ranges from here on, or those of them that are
// listed.
func (r *refetch) filter() offsetFilter {
	ranges, at := r.ranges[r.at:], 0
	return func(first, last int64) bool {
		for len(ranges) > 0 && ranges[0].Below <= first {
			ranges, at = ranges[1:], 0
		}
		if len(ranges) == 0 || ranges[0].From > last {
			return false
		}
		only := ranges[0].Only
		if only == nil {
			return true
		}
		for at < len(only) && only[at] < first {
			at++
		}
		// Beyond the last that is listed another range may begin.
		return at < len(only) && only[at] <= last || ranges[0].Below <= last
	}
}

// below are the records that lie below an offset.
func below(records []delay.Record, offset int64) []delay.Record {
	n := len(records)
	for n > 0 && records[n-1].Offset >= offset {
		n--
	}
	return records[:n]
}

// fetchSize is how much to ask for, so that a short range does not cost a long response.
func (r *refetch) fetchSize(from int64, maxBytes int32) int32 {
	span := (r.ranges[r.at].Below-from)*(r.recordBytes+r.recordBytes/4) + minFetchBytes/2
	return int32(min(max(span, r.batchBytes, minFetchBytes), int64(maxBytes)))
}

// measure lets the sizes of the records of a page into the average. They are those that
// travel: what a share is of.
func (r *refetch) measure(p *partitionData, records int) {
	if records == 0 || len(p.records) == 0 {
		return
	}
	r.recordBytes += (int64(len(p.records)/records) - r.recordBytes) / 4
	if b, _, err := nextBatch(p.records); b != nil && err == nil {
		r.batchBytes = int64(len(b.raw))
	}
}

// seek moves to what is to be read next.
func (s *stream) seek() {
	r := s.refetch
	if r.done() {
		return
	}
	s.next = max(s.next, r.ranges[r.at].From)
	if r.ranges[r.at].Exact {
		s.next = r.ranges[r.at].From
	}
	s.poll, s.bytes = pollQuick, r.fetchSize(s.next, s.fetcher.opts.PartitionBytes)
}

// handleRefetch passes on what a fetch gave of the ranges.
func (s *stream) handleRefetch(ctx context.Context, part *partitionData) {
	r := s.refetch
	p := decodePage(s.topic, s.partition, s.next, part.withLimit(s.fetcher.opts.MaxDecompressedBatch), r.filter(), refetchBytes)
	s.start, s.end, s.beyond = part.LogStartOffset, stableEnd(part), false
	// Of what a pass reads most is not wanted: what is wanted is copied out, and the rest
	// does not become garbage many times as large as what is kept.
	p.records = CopyRecords(p.records)
	s.fetcher.metrics.refetched.Add(float64(p.scanned))
	r.measure(part, p.scanned)
	part.release()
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
	s.failure.clear()
	from := s.next
	s.next = r.usableEnd(p.next)
	s.deliver(ctx, scheduler.Batch{From: from, Records: below(p.records, s.next), Passed: p.scanned})
	s.fetcher.setRecordSize(s.topic, s.partition, r.recordBytes)
	r.advance(s.next)
	s.seek()
}

// skipDeleted passes over what lies below the start of the log.
func (s *stream) skipDeleted(ctx context.Context, bounds connection.Bounds) {
	from := s.next
	s.start, s.end, s.next = bounds.Start, bounds.Stable, bounds.Start
	s.failure.clear()
	s.deliver(ctx, scheduler.Batch{From: from, Lost: bounds.Start - from})
	for !s.refetch.done() && s.refetch.ranges[s.refetch.at].Below <= bounds.Start {
		s.refetch.at++
	}
	s.seek()
}

// setRecordSize remembers how large the records of a partition are.
func (f *Fetcher) setRecordSize(topic string, partition int32, bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sizes[connection.TopicPartition{Topic: topic, Partition: partition}] = bytes
}
