package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const (
	// maxBatchBytes caps the fetch size, which a stream raises to read a large batch. It is below sarama's limit on response size.
	maxBatchBytes = 64 << 20
	// minStepBytes keeps a small response from being split into many batches.
	minStepBytes = 64 << 10
	// idleCheck is how long a stream may go without a fetch response before it looks up its topic again, in case the topic was
	// recreated meanwhile.
	idleCheck = 5 * time.Second
	// copyAfter is how long a batch may wait for its reader before its records are copied, so that the fetch response can be freed.
	copyAfter = 200 * time.Millisecond
	// copyRefetchedAfter is shorter, because all refetches together have room for only two responses.
	copyRefetchedAfter = 20 * time.Millisecond
)

// stream reads one partition. Its goroutine owns all fields except out, cancel and bulk.
type stream struct {
	fetcher   *Fetcher
	topic     string
	partition int32
	out       chan kafkaio.Batch
	cancel    context.CancelFunc
	bulk      atomic.Bool

	next       int64 // next offset to fetch
	earliest   bool  // the stream starts at the log's start offset, which is not known yet
	start, end int64 // last known log bounds

	node        *node // the leader, or nil
	request     *partitionRequest
	id          offset.TopicID // id of the topic being read, to detect that the topic was recreated
	staleBefore time.Time      // cached leader metadata from before this time is ignored

	poll         pollMode
	bytes        int32
	expands      bool // the last response took several pages, so more such responses at once would take too much memory
	lastDelivery time.Time
	lastResponse time.Time
	failure      failure
	openTxn      openTxn
	beyond       bool // the log ended below our position at the last check; if the next check agrees, the log was truncated

	validation validation
	data       *sharedData // the fetched bytes that are being delivered, or nil

	refetch *refetch // nil unless the stream reads offset ranges again
	sparse  *sparse  // nil unless there are offsets ahead to leave out
}

func newStream(f *Fetcher, topic string, partition int32, from int64, cancel context.CancelFunc) *stream {
	return &stream{
		fetcher: f, topic: topic, partition: partition, cancel: cancel,
		next: max(0, from), earliest: from < 0,
		out:   make(chan kafkaio.Batch),
		bytes: f.opts.PartitionBytes,
	}
}

// Batches implements kafkaio.Stream.
func (s *stream) Batches() <-chan kafkaio.Batch { return s.out }

// Close implements kafkaio.Stream.
func (s *stream) Close() { s.cancel() }

// SetBulk implements kafkaio.BulkStream.
func (s *stream) SetBulk(on bool) { s.bulk.Store(on) }

func (s *stream) run(ctx context.Context) {
	defer s.cancel()
	defer s.detach()
	for ctx.Err() == nil {
		if s.refetch != nil && s.refetch.done() {
			close(s.out)
			return
		}
		if s.node != nil && time.Since(s.lastResponse) > idleCheck {
			s.detach()
		}
		if s.node == nil && !s.locate(ctx) {
			continue
		}
		if s.deliverRound(ctx) {
			continue
		}
		a, ok := s.fetch(ctx)
		if !ok {
			continue
		}
		s.lastResponse = time.Now()
		switch {
		case a.err != nil:
			s.handleRequestError(ctx, a.err)
		case a.part.Err != sarama.ErrNoError:
			a.part.release()
			s.handlePartitionError(ctx, a.part.Err)
		case s.refetch != nil:
			s.handleRefetch(ctx, a.part)
		default:
			s.handleData(ctx, a.part)
		}
	}
}

func (s *stream) locate(ctx context.Context) bool {
	l, err := s.fetcher.leaders.find(ctx, s.topic, s.partition, s.staleBefore)
	if err == nil && !l.id.Matches(s.id) {
		err = errRecreated
	}
	if err != nil {
		s.staleBefore = time.Now()
		s.fail(ctx, err)
		return false
	}
	s.id = cmp.Or(l.id, s.id)
	s.attach(l)
	return true
}

func (s *stream) attach(l leader) {
	s.node = s.fetcher.attach(l.addr)
	s.request = &partitionRequest{topic: s.topic, partition: s.partition, refetch: s.refetch != nil, reply: make(chan result, 1)}
	s.lastResponse = time.Now()
	s.validation.leader = l.epoch
	s.validation.request()
	if s.poll == pollTail {
		s.poll = pollQuick
	}
}

// detach stops fetching from the current broker, so that the stream looks up the partition's leader again.
func (s *stream) detach() {
	if s.node == nil {
		return
	}
	s.node.cancel(s.request)
	s.fetcher.detach(s.node)
	s.node = nil
	s.request = nil
	s.staleBefore = time.Now()
}

// fetch requests the stream's next records and waits for the response. It returns false if ctx ends, or if
// the broker is unresponsive and the leader has changed.
func (s *stream) fetch(ctx context.Context) (result, bool) {
	w := s.request
	w.poll = s.poll
	w.bulk = s.bulk.Load() && !s.expands
	w.from = s.next
	w.bytes = s.requestBytes()
	if s.validation.needed {
		w.from = s.validation.reached.Next - 1
	}
	w.start = s.start
	w.end = s.end
	w.lastDelivery = s.lastDelivery
	if s.failure.reported != "" { // Ask for a reply even without records, to report the recovery.
		w.lastDelivery = time.Time{}
	}
	overdue := s.node.enqueue(w)
	asked := time.Now()
	var recheck <-chan time.Time // nil unless the stream is failing
	if !s.failure.since.IsZero() || s.node.unresponsive(w, asked) {
		recheck = time.After(time.Second)
	}
	for {
		select {
		case a := <-w.reply:
			if errors.Is(a.err, errWithheld) {
				// Count the failure as lasting since this fetch began, so that it is old enough to be reported. Its real start
				// may have been forgotten, because clearUnreported below runs every second.
				s.failure.begin(asked)
			}
			return a, true
		case <-ctx.Done():
			return result{}, false
		case <-overdue:
			overdue = nil
		case <-recheck:
		}
		recheck = time.After(time.Second)
		if !s.node.unresponsive(w, time.Now()) {
			s.failure.clearUnreported()
		} else if s.leaderChanged(ctx) {
			return result{}, false
		}
	}
}

// leaderChanged is called while the broker is unresponsive. It reports that failure to the stream's reader, and looks up the
// partition's leader again. If the leader has changed, it stops fetching from the old broker and returns true.
func (s *stream) leaderChanged(ctx context.Context) bool {
	s.failure.begin(time.Now().Add(-unresponsiveAfter))
	s.report(ctx, fmt.Errorf("broker %s: %w", s.node.addr, errUnresponsive))
	l, err := s.fetcher.leaders.find(ctx, s.topic, s.partition, s.staleBefore)
	s.staleBefore = time.Now()
	if err != nil || l.addr == s.node.addr {
		return false
	}
	s.detach()
	return true
}

// handleData decodes and delivers a partition's fetched data in steps of up to Options.PartitionBytes. Decoding it all at once
// could use too much memory, because the data of every partition may grow many times larger when decompressed.
func (s *stream) handleData(ctx context.Context, part *partitionData) {
	s.sparse.measure(part.records)
	if !s.validate(ctx, part) {
		part.release()
		return
	}
	s.start = part.LogStartOffset
	s.end = stableEnd(part)
	s.beyond = false
	s.earliest = false
	s.data = share(part)
	defer s.releaseData()
	buf := s.fetcher.buffers.get()
	p := s.decodeNext(buf, part)
	s.expands = p.more
	s.watchTransactions(ctx, part)
	switch {
	case p.next == s.next && p.err != nil:
		s.fetcher.buffers.put(buf)
		s.handleRequestError(ctx, p.err)
		return
	case p.next == s.next && s.end > s.next:
		s.fetcher.buffers.put(buf)
		s.handleEmpty(ctx, part)
		return
	}
	s.advance(ctx, p, s.data.batch(&s.fetcher.buffers, buf, p.records))
	for p.more && s.data != nil && ctx.Err() == nil {
		buf = s.fetcher.buffers.get()
		p = s.decodeNext(buf, part)
		if p.next > s.next {
			s.advance(ctx, p, s.data.batch(&s.fetcher.buffers, buf, p.records))
		}
	}
}

// releaseData gives up the stream's share of the fetch response. Records that were not decoded yet are fetched again.
func (s *stream) releaseData() {
	if s.data != nil {
		s.data.release()
		s.data = nil
	}
}

// decodeNext decodes about as many bytes as were fetched. Compressed data thus takes several steps, which reuse their buffers,
// and the reader can send the first due records meanwhile.
func (s *stream) decodeNext(into *decodeBuffer, part *partitionData) (p page) {
	step := pageLimit(min(max(len(part.records), minStepBytes), int(s.fetcher.opts.PartitionBytes)))
	s.fetcher.decoders.run(part, func() {
		p = decodeInto(into, s.topic, s.partition, s.next, part.withLimit(s.fetcher.opts.MaxDecompressedBatch), s.sparse.filter(), step)
	})
	return p
}

// advance moves the stream past the decoded records, chooses how to fetch next, and delivers the batch.
func (s *stream) advance(ctx context.Context, p page, b kafkaio.Batch) {
	progress := p.next > s.next
	s.next = p.next
	if progress {
		s.validation.advance(p.next, p.epoch)
	}
	s.skipUnwanted()
	s.bytes = s.fetcher.opts.PartitionBytes
	s.poll = pollTail
	if s.next < s.end {
		s.poll = pollQuick
	}
	s.fetcher.metrics.records.Add(float64(len(p.records)))
	recovered := s.failure.clear()
	if !progress && !recovered && time.Since(s.lastDelivery) < statusInterval {
		b.Release()
		return
	}
	s.deliver(ctx, b)
}

// handleEmpty handles a fetch that returned nothing although the log has records: either other partitions filled the response, or
// the batch is too large. Successive calls try these remedies in turn: fetch without waiting, fetch this partition alone, and
// double the size limit (for old brokers).
func (s *stream) handleEmpty(ctx context.Context, part *partitionData) {
	switch {
	case s.poll == pollTail:
		s.poll = pollQuick
	case s.poll == pollQuick:
		s.poll = pollAlone
	case s.bytes < maxBatchBytes:
		s.bytes = min(2*s.bytes, maxBatchBytes)
	default:
		s.fail(ctx, fmt.Errorf("the batch at offset %d: %w (log end %d, incomplete %t)", s.next, errUndecodable, s.end, len(part.records) > 0))
	}
}

// deliver sets the stream's position and the log's bounds in the batch, and blocks until the reader has received it.
func (s *stream) deliver(ctx context.Context, b kafkaio.Batch) {
	b.Next = s.next
	b.LogStart = s.start
	b.LogEnd = s.end
	b.Reached = s.validation.reached
	b.Hanging = s.openTxn.transaction(s.fetcher.opts.HangingAfter, time.Now())
	b.HangingSince = s.openTxn.timestamp
	select {
	case s.out <- b: // The reader usually waits already, and then no timer is needed.
	default:
		if !s.offer(ctx, b, time.After(s.copyAfter(b))) {
			return
		}
	}
	s.lastDelivery = time.Now()
}

func (s *stream) copyAfter(b kafkaio.Batch) time.Duration {
	if s.refetch != nil && b.Release != nil {
		return copyRefetchedAfter
	}
	return copyAfter
}

// offer sends a batch to the reader, and returns false if ctx ends first. If the timer channel fires before the batch is received, offer
// copies the records, so that they no longer keep the whole fetch response in memory.
func (s *stream) offer(ctx context.Context, b kafkaio.Batch, waited <-chan time.Time) bool {
	for {
		select {
		case s.out <- b:
			return true
		case <-waited:
			b.Records = copyOut(b.Records)
			b.GiveBack()
			s.releaseData()
		case <-ctx.Done():
			b.GiveBack()
			return false
		}
	}
}
