package produce

import (
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
)

const (
	// maxWindow is how many batches per producer and partition a broker can deduplicate.
	maxWindow = 5
	// maxCoalesce is how long a batch collects records while the partition's previous batch is unanswered. A shorter time
	// sends many small batches to a busy broker; a longer one adds a round trip on a high-latency network.
	maxCoalesce = 25 * time.Millisecond
	// establishedFor is how long after a successful write the producer assumes that the broker still knows its id and sequence.
	// It is far below the time after which brokers forget an idle producer, by default a day.
	establishedFor = time.Minute
)

// deferredAction holds the error of a partition's oldest batch until all of the partition's requests are answered.
type deferredAction struct {
	outcome
	err   error
	block *sarama.ProduceResponseBlock
}

func (p *partitionState) inFlight() int {
	n := 0
	for _, b := range p.window {
		if b.inFlight {
			n++
		}
	}
	return n
}

// awaitsResponse reports whether any request for the partition is unanswered, even one whose batch has been resent since.
func (p *partitionState) awaitsResponse() bool {
	return slices.ContainsFunc(p.window, func(b *batch) bool { return b.attempts > 0 })
}

func (p *partitionState) busy() bool { return p.oldest() != nil }

func (p *partitionState) oldest() *batch {
	switch {
	case len(p.window) > 0:
		return p.window[0]
	case len(p.queue) > 0:
		return p.queue[0]
	}
	return p.open
}

// nextBatch returns the batch that may be sent now, or nil.
func (p *partitionState) nextBatch() *batch {
	inFlight := p.inFlight()
	if p.deferred != nil || inFlight > 0 && !p.mayPipeline() {
		return nil
	}
	for _, b := range p.window[p.skipped:] {
		if !b.inFlight && !b.written {
			return b
		}
	}
	switch {
	case len(p.window) == maxWindow:
	case len(p.queue) > 0:
		if p.queue[0].rejected == nil {
			return p.queue[0]
		}
	case inFlight == 0 || p.overdue:
		// Send the batch that is still collecting records only if no other batch is in flight, or if the response is overdue.
		return p.open
	}
	return nil
}

// mayPipeline reports whether the partition may send a batch while earlier ones are in flight. To keep them in order, the broker
// must already know the producer id, and all batches must use the broker's main connection.
func (p *partitionState) mayPipeline() bool {
	return p.established && p.node != nil && p.conn == p.node.fast && !p.node.isolated(p) && !p.endsInLargeRecord()
}

// resendFrom marks b and the batches after it for resending. Their earlier sends, if still in flight, may yet succeed.
func (p *partitionState) resendFrom(b *batch) {
	for _, f := range p.window[max(slices.Index(p.window, b), 0):] {
		f.inFlight = false
	}
}

func (p *partitionState) resendAll() {
	if len(p.window) > 0 {
		p.resendFrom(p.window[0])
	}
}

// startAttempt marks a batch as in flight. On its first attempt, the batch gets its sequence number and moves from the partition's
// queue to its list of sent batches (p.window).
func (p *partitionState) startAttempt(b *batch, current identity) {
	if b == p.open {
		p.closeBatch()
	}
	if !b.sequenced {
		p.queue = slices.Delete(p.queue, 0, 1)
		p.window = append(p.window, b)
		p.sequence(b, current)
	}
	b.inFlight = true
	b.attempts++
	b.tries++
}

func (p *partitionState) sequence(b *batch, current identity) {
	if b.sequenced {
		return
	}
	if p.id.generation == 0 {
		p.id = current
	}
	b.id = p.id
	b.seq = p.next
	b.sequenced = true
	p.next = nextSequence(p.next, len(b.records))
}

// nextSequence returns the sequence number that follows n records. It wraps to 0 after 2^31-1.
func nextSequence(first int32, n int) int32 {
	return int32((int64(first) + int64(n)) & 0x7fffffff)
}

// probeNext handles OUT_OF_ORDER_SEQUENCE_NUMBER for a resent batch that may already be in the log. The error does not prove that
// the batch is missing, because a restarted broker recognizes only a producer's last batch as a duplicate.
//
// So probeNext skips that batch and selects the next one for resending: if the broker accepts a later batch, the skipped ones
// were written too. It returns false if no later batch can have been written.
func (p *partitionState) probeNext(err error) bool {
	next := p.skipped + 1
	if !errors.Is(err, sarama.ErrOutOfOrderSequenceNumber) || !p.window[0].ambiguous || next >= len(p.window) {
		return false
	}
	b := p.window[next]
	if !b.ambiguous && !b.written {
		return false // This batch is unwritten, and so are all later ones.
	}
	// The broker may have lost a batch that it had acknowledged.
	b.ambiguous = true
	b.written = false
	p.skipped = next
	return true
}

// resolveSkipped decides whether the unconfirmed batches before batch b were written, now that the broker has accepted b. They
// were written if their records fit between the last acknowledged offset and b's offset. If they do not fit, the topic was
// recreated and they are resent. Accepting b proves nothing by itself: a recreated partition that has records accepts any first
// sequence number.
func (p *partitionState) resolveSkipped(b *batch) {
	start := b.offset
	for _, before := range p.window[:p.skipped] {
		start -= int64(len(before.records))
	}
	switch {
	case p.skipped == 0:
	case start < p.end:
		p.deferred = &deferredAction{outcome: classify(sarama.ErrUnknownProducerID), err: sarama.ErrUnknownProducerID}
	default:
		for _, before := range p.window[:p.skipped] {
			before.written = true
			before.offset = NoOffset
		}
	}
	p.skipped = 0
	if b.offset != NoOffset {
		p.end = b.offset + int64(len(b.records))
	}
}

func (p *partitionState) pop() *batch {
	if len(p.window)+len(p.queue) == 0 {
		p.closeBatch()
	}
	list := &p.window
	if len(p.window) == 0 {
		list = &p.queue
	}
	if len(*list) == 0 {
		return nil
	}
	b := (*list)[0]
	*list = slices.Delete(*list, 0, 1)
	p.skipped = 0
	return b
}
