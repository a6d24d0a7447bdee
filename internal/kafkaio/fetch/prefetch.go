package fetch

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
)

const (
	// A prefetch aims to end within a quarter of the time that is left. The scheduler starts slow ones earlier, when less
	// memory is free, and then needs more of them.
	allowanceDivisor = 4
	// startingShare is the part of its allowance that a prefetch may lag, because its first reads take time too.
	startingShare = 0.1
	// lateGapBytes is about what a broker can send in the time that it takes to find another offset, even in a shared request.
	lateGapBytes = 64 << 10
	// roundCheck is how often a stream that waits for a round checks that the broker still answers.
	roundCheck = 250 * time.Millisecond
)

// prefetch is the state of a refetch with a deadline. It fetches only the batches that have wanted offsets, in rounds of many
// small reads. A request can name a partition only once, so it carries one read of each partition.
//
// A round is only an attempt. The stream's ordinary fetch reads whatever the round did not get, and handles all failures.
type prefetch struct {
	began     time.Time
	allowance time.Duration
	sharing   int         // the most partitions that one response has served; 0 before the first round
	ahead     []readAhead // undelivered results of the last round, in offset order
}

// readAhead is a decoded response to a fetch at the offset from.
type readAhead struct {
	page

	from int64
}

// newPrefetch returns nil if the ranges are to be read in full.
func newPrefetch(ranges []kafkaio.Range, now time.Time) *prefetch {
	inFull := func(r kafkaio.Range) bool { return r.Exact || r.Deadline.IsZero() }
	if len(ranges) == 0 || slices.ContainsFunc(ranges, inFull) {
		return nil
	}
	earliest := slices.MinFunc(ranges, func(a, b kafkaio.Range) int { return a.Deadline.Compare(b.Deadline) })
	return &prefetch{began: now, allowance: earliest.Deadline.Sub(now) / allowanceDivisor}
}

// gapBytes returns the largest gap to read through. done is the finished share of the prefetch, and requestBytes is how much
// the broker could send in the time that a request takes.
func (p *prefetch) gapBytes(done float64, requestBytes int64, now time.Time) int64 {
	onTime := float64(now.Sub(p.began)) < float64(p.allowance)*(done+startingShare)
	if onTime || p.sharing == 0 {
		return minGapBytes
	}
	return max(requestBytes/int64(p.sharing), lateGapBytes)
}

func (s *stream) gapBytes() int64 {
	if s.node == nil {
		return minGapBytes
	}
	r := s.refetch
	first := r.ranges[0].From
	done := float64(s.next-first) / float64(r.ranges[len(r.ranges)-1].Below-first)
	now := time.Now()
	requestBytes := min(s.node.refetch[0].latency.gapBytes(), int64(s.fetcher.opts.refetchResponseBytes()))
	return r.prefetch.gapBytes(done, requestBytes/int64(s.node.usableConnections(now)), now)
}

// seekWanted moves a prefetch to the next wanted offset, and sizes an ordinary fetch there.
func (s *stream) seekWanted() {
	r := s.refetch
	read, ok := r.planRead(s.next, s.gapBytes(), s.refetchSizeLimit())
	if !ok {
		r.at = len(r.ranges)
		return
	}
	r.advance(read.from)
	s.next = read.from
	s.bytes = read.bytes
	s.poll = pollQuick
}

// deliverRound delivers the next records of a prefetch from a round. It returns false if they need an ordinary fetch.
func (s *stream) deliverRound(ctx context.Context) bool {
	if s.refetch == nil || s.refetch.prefetch == nil {
		return false
	}
	p := s.refetch.prefetch
	retrying := s.poll == pollAlone || !s.failure.since.IsZero()
	if len(p.ahead) == 0 && !retrying {
		if reads := s.refetch.planRound(s.next, s.gapBytes(), s.refetchSizeLimit()); len(reads) > 1 {
			s.fetchRound(ctx, reads)
		}
	}
	b := p.take(s.refetch.ranges, s.next)
	if b.Next == s.next {
		return false
	}
	s.next = b.Next
	s.deliverRefetched(ctx, b)
	return true
}

// take joins the results that continue at an offset, up to the first wanted offset that none of them covers.
func (p *prefetch) take(ranges []kafkaio.Range, offset int64) kafkaio.Batch {
	b := kafkaio.Batch{From: offset, Next: offset}
	for len(p.ahead) > 0 {
		read := p.ahead[0]
		wanted, _, ok := wantedFrom(ranges, b.Next)
		if !ok || wanted < read.from {
			break
		}
		p.ahead = slices.Delete(p.ahead, 0, 1)
		b.From = min(b.From, read.from) // Only a fetch that began at an offset proves that its record is deleted.
		b.Records = append(b.Records, read.records[len(below(read.records, b.Next)):]...)
		b.Passed += read.scanned
		b.Next = max(b.Next, read.next)
	}
	return b
}

// fetchRound queues the reads and keeps the results. It decodes each response when it arrives, because the next requests
// wait for that memory.
func (s *stream) fetchRound(ctx context.Context, reads []plannedRead) {
	replies := make(chan result, len(reads))
	waiting := s.queueRound(reads, replies)
	results := make([]readAhead, len(reads))
	check := time.NewTicker(roundCheck)
	defer check.Stop()
	for failed := false; len(waiting) > 0 && !failed; {
		select {
		case a := <-replies:
			results[waiting[a.request]] = s.decodeAhead(a)
			delete(waiting, a.request)
			failed = a.err != nil
		case now := <-check.C:
			failed = slices.ContainsFunc(slices.Collect(maps.Keys(waiting)), func(w *partitionRequest) bool { return s.node.unresponsive(w, now) })
		case <-ctx.Done():
			failed = true
		}
		if failed && ctx.Err() == nil {
			s.node.useOneConnection(time.Now())
		}
	}
	for w := range waiting {
		s.node.cancel(w)
	}
	for len(replies) > 0 {
		(<-replies).part.release()
	}
	s.refetch.prefetch.ahead = slices.DeleteFunc(results, func(r readAhead) bool { return r.next <= r.from })
}

// queueRound returns the position in reads of each request.
func (s *stream) queueRound(reads []plannedRead, replies chan result) map[*partitionRequest]int {
	connections := 1
	if len(reads) > refetchConnections { // A few reads are not worth more connections.
		connections = s.node.usableConnections(time.Now())
	}
	requests := make(map[*partitionRequest]int, len(reads))
	for i, read := range reads {
		w := &partitionRequest{
			topic: s.topic, partition: s.partition, refetch: true, connection: i % connections,
			from: read.from, bytes: read.bytes, reply: replies,
		}
		requests[w] = i
		s.node.enqueue(w)
	}
	return requests
}

// decodeAhead returns the zero value if the read failed.
func (s *stream) decodeAhead(a result) readAhead {
	if a.err != nil || !errors.Is(a.part.Err, sarama.ErrNoError) {
		a.part.release()
		return readAhead{}
	}
	s.lastResponse = time.Now()
	p := s.refetch.prefetch
	p.sharing = max(p.sharing, a.served)
	decoded, _ := s.decodeRefetched(a.part, a.request.from, false)
	return readAhead{page: decoded, from: a.request.from}
}

// served counts the partitions that got records. With tiered storage, that can be just one of a request. f may be nil.
func (f *response) served() (n int) {
	if f == nil || f.buffer == nil {
		return 0
	}
	for _, records := range f.buffer.records {
		if len(records) > 0 {
			n++
		}
	}
	return n
}
