package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// maxBatchBytes is as far as a partition's share grows for a batch that does not
	// fit: the library refuses larger responses.
	maxBatchBytes = 64 << 20
	// idleCheck is how long a partition may go unread before its topic is looked up
	// again: it may have been deleted and made anew meanwhile, and then the position
	// means nothing.
	idleCheck = 5 * time.Second
	// copyAfter is how long a batch may wait for its receiver and keep the whole
	// response in memory that it came with; then it is copied out.
	copyAfter = 200 * time.Millisecond
)

// stream reads one partition. Its goroutine owns everything but out and cancel.
type stream struct {
	fetcher   *Fetcher
	topic     string
	partition int32
	out       chan scheduler.Batch
	cancel    context.CancelFunc

	next       int64 // the position
	earliest   bool  // it is not known yet: the log's start, wherever that is
	start, end int64 // the log's bounds as last heard

	node        *node // where the partition is read; nil: not known
	request     *partitionRequest
	id          offset.TopicID // of the log that the position belongs to
	staleBefore time.Time      // an answer about the leader must be from after this

	poll         pollMode
	bytes        int32
	lastDelivery time.Time // when the receiver got the last batch
	lastResponse time.Time // when a fetch was last answered
	failure      failure
	openTxn      openTxn
	beyond       bool // the last fetch was beyond the end of the log

	validation validation

	refetch *refetch // what is read again; nil: the stream reads on and on
}

func newStream(f *Fetcher, topic string, partition int32, from int64, cancel context.CancelFunc) *stream {
	return &stream{
		fetcher: f, topic: topic, partition: partition, cancel: cancel,
		next: max(0, from), earliest: from < 0,
		out:   make(chan scheduler.Batch),
		bytes: f.opts.PartitionBytes,
	}
}

// Batches implements scheduler.Stream.
func (s *stream) Batches() <-chan scheduler.Batch { return s.out }

// Close implements scheduler.Stream.
func (s *stream) Close() { s.cancel() }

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
		a, ok := s.fetch(ctx)
		if !ok {
			continue
		}
		s.lastResponse = time.Now()
		switch {
		case a.err != nil:
			s.handleRequestError(ctx, a.err)
		case a.part.Err != sarama.ErrNoError:
			s.handlePartitionError(ctx, a.part.Err)
		case s.refetch != nil:
			s.handleRefetch(ctx, a.part)
		default:
			s.handleData(ctx, a.part)
		}
	}
}

// locate finds the partition's broker.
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

// attach begins to read from a broker.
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

// detach ends reading from a broker. Whatever the reason, what is known of the leader
// counts no more.
func (s *stream) detach() {
	if s.node == nil {
		return
	}
	s.node.cancel(s.request)
	s.fetcher.detach(s.node)
	s.node, s.request = nil, nil
	s.staleBefore = time.Now()
}

// fetch asks for what follows the position and waits. A broker that is silent is
// suspected of being gone: if the partition has another leader, that one is asked.
func (s *stream) fetch(ctx context.Context) (result, bool) {
	w := s.request
	w.poll, w.from, w.bytes = s.poll, s.next, s.bytes
	if s.validation.needed {
		w.from = s.validation.reached.Next - 1
	}
	w.start, w.end, w.lastDelivery = s.start, s.end, s.lastDelivery
	s.node.enqueue(w)
	asked := time.Now()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case a := <-w.reply:
			if errors.Is(a.err, errWithheld) {
				s.failure.begin(asked) // The wait counts, or each tick would forgive the last failure.
			}
			return a, true
		case <-ctx.Done():
			return result{}, false
		case now := <-tick.C:
			if !s.node.unresponsive(w, now) {
				s.failure.clearUnreported()
			} else if s.leaderChanged(ctx) {
				return result{}, false
			}
		}
	}
}

// leaderChanged looks the leader up while its broker is silent, and says whether the wait is
// over.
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

// handleData passes on what a fetch gave and decides how to ask next. What is packed is unpacked
// piece by piece: all partitions may have a response at the same time, and unpacked one
// may be many times as large.
func (s *stream) handleData(ctx context.Context, part *partitionData) {
	if !s.validate(ctx, part) {
		part.release()
		return
	}
	s.start, s.end = part.LogStartOffset, stableEnd(part)
	s.beyond, s.earliest = false, false
	l := share(part)
	defer l.release()
	buf := s.fetcher.buffers.get()
	p := s.decodeNext(buf, part)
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
	s.advance(ctx, p, l.batch(&s.fetcher.buffers, buf, p.records))
	for p.more && ctx.Err() == nil {
		buf = s.fetcher.buffers.get()
		if p = s.decodeNext(buf, part); p.next > s.next {
			s.advance(ctx, p, l.batch(&s.fetcher.buffers, buf, p.records))
		}
	}
}

// decodeNext decodes what follows the position.
func (s *stream) decodeNext(into *decodeBuffer, part *partitionData) page {
	return decodeInto(into, s.topic, s.partition, s.next, part.withLimit(s.fetcher.opts.MaxDecompressedBatch), nil, pageLimit(s.fetcher.opts.PartitionBytes))
}

// advance moves the position and passes on what was before it.
func (s *stream) advance(ctx context.Context, p page, b scheduler.Batch) {
	progress := p.next > s.next
	if s.next = p.next; progress {
		s.validation.advance(p.next, p.epoch)
	}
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

// handleEmpty deals with a response that has nothing although there is something: the
// response was full, or the next batch is larger than our share. A broker that is asked
// for one partition only gives at least one batch; an older one has to be allowed more.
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

// deliver hands a batch over and waits until it is taken. The position and bounds are
// filled in.
func (s *stream) deliver(ctx context.Context, b scheduler.Batch) {
	b.Next, b.LogStart, b.LogEnd, b.Reached = s.next, s.start, s.end, s.validation.reached
	b.Hanging = s.openTxn.transaction(s.fetcher.opts.HangingAfter, time.Now())
	timer := time.NewTimer(copyAfter)
	defer timer.Stop()
	if offer(ctx, s.out, b, timer.C) {
		s.lastDelivery = time.Now()
	}
}

// offer sends a batch, copied out of its response if it is not taken by a time.
func offer(ctx context.Context, out chan<- scheduler.Batch, b scheduler.Batch, waited <-chan time.Time) bool {
	for {
		select {
		case out <- b:
			return true
		case <-waited:
			b.Records = CopyRecords(b.Records)
			b.GiveBack()
		case <-ctx.Done():
			return false
		}
	}
}
