package produce

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
)

// corruptTries is how often a batch is sent whose checksum the broker says is wrong:
// more often than the wire is to blame.
const corruptTries = 3

// handleResponse takes the end of a request: an answer or a failure.
func (l *eventLoop) handleResponse(r *request, a response, now time.Time) {
	c := r.conn
	if len(c.sent) > 0 && c.sent[0] == r && a.err == nil {
		l.observeLatency(r, now.Sub(c.headSince()), now)
	}
	l.metrics.requestTime.Observe(now.Sub(r.sentAt).Seconds())
	c.remove(r)
	c.lastResponse, c.lastUse = now, now
	if a.isTransport() {
		l.handleConnError(c, a.err, now)
	}
	if a.resp != nil && a.resp.ThrottleTime > 0 {
		c.node.throttledUntil = now.Add(a.resp.ThrottleTime)
	}
	for i := range r.parts {
		at := &r.parts[i]
		block, err := a.block(at.batch.part)
		l.handleAttempt(at, err, block, now)
	}
	if len(c.sent) == 0 && slices.Contains(c.node.retired, c) {
		l.closeConn(c)
	}
}

// block is the answer for one partition.
func (a *response) block(p *partitionState) (*sarama.ProduceResponseBlock, error) {
	if a.err != nil {
		return nil, a.err
	}
	block := a.resp.GetBlock(p.topic.name, p.index)
	switch {
	case block == nil:
		return nil, sarama.ErrIncompleteResponse
	case block.Err == sarama.ErrNoError:
		return block, nil
	case block.ErrorMessage != nil && *block.ErrorMessage != "":
		return block, fmt.Errorf("%w: %s", block.Err, *block.ErrorMessage)
	}
	return block, block.Err
}

// handleAttempt takes the answer to one attempt. Any attempt may report success; only the
// latest decides what to do about a failure.
func (l *eventLoop) handleAttempt(at *attempt, err error, block *sarama.ProduceResponseBlock, now time.Time) {
	b := at.batch
	b.attempts--
	if b.completed {
		return
	}
	p := b.part
	err = b.fallbackError(err)
	v := classifyResponse(err, block)
	if v.action == actionAck {
		b.setPosition(block)
		l.handleSuccess(p, b, now)
	} else {
		b.ambiguous = b.ambiguous || v.ambiguous
		if at.try == b.tries && b.inFlight {
			l.handleFailure(p, b, &deferredAction{outcome: v, err: err, block: block}, now)
		}
	}
	l.applyDeferred(p, now)
}

// setPosition notes where a batch was written, as far as the answer says.
func (b *batch) setPosition(block *sarama.ProduceResponseBlock) {
	b.offset = NoOffset
	if block == nil {
		return
	}
	b.offset = block.Offset
	if !block.Timestamp.IsZero() {
		b.appendedMS = block.Timestamp.UnixMilli()
	}
}

// handleFailure takes the answer that counts. What is not the first of its window is sent again
// whatever the answer: it may have failed because of what is before it, and if not, it
// will fail again as the first.
func (l *eventLoop) handleFailure(p *partitionState, b *batch, s *deferredAction, now time.Time) {
	p.established = false
	p.resendFrom(b)
	if b != p.window[p.skipped] {
		if s.stale {
			l.refreshMetadata(p.topic, now)
		}
		l.schedule(p, now)
		return
	}
	if s.class == forward.Rejected && s.action == actionResend {
		if b.corrupt++; b.corrupt >= corruptTries {
			s.action = actionSplit
		}
	}
	if s.action == actionResend {
		p.skipped = 0 // Who answers next may know more, or nothing of us.
		if s.class == forward.Rejected {
			s.class = forward.Transient // until it is certain that no wire is to blame
		}
		l.resend(p, s.err, s.outcome, now)
		return
	}
	switch {
	case s.action == actionFail:
		p.skipped = 0 // When we are let in again, all are asked for again.
	case p.skipped > 0:
		s.action = actionResequence // It will never tell about those before it.
	}
	p.deferred = s
}

// handleSuccess takes a batch that all in-sync replicas have, and ends it when all before it
// have ended.
func (l *eventLoop) handleSuccess(p *partitionState, b *batch, now time.Time) {
	b.inFlight, b.written = false, true
	p.established, p.establishedAt = true, now
	p.failure = failure{}
	p.resolveSkipped(b)
	for len(p.window) > 0 && p.window[0].written {
		p.deferred = nil // if there was one, an earlier attempt has proved it wrong
		l.complete(p.pop(), nil, false)
	}
	l.schedule(p, now)
}

// resend sends the first of the window again after a wait.
func (l *eventLoop) resend(p *partitionState, err error, v outcome, now time.Time) {
	p.failure.record(err, v.class, now)
	p.failure.retryAt = now.Add(retryAfter(p.failure.count))
	p.failure.count++
	if v.stale {
		l.refreshMetadata(p.topic, now)
	}
	l.schedule(p, now)
}

// split divides the first of a window, which is refused for something in it, and sends the
// parts. A single record ends here, unless it is too large and a fallback codec is left.
// The numbers go back first: a refusal on these grounds comes before the append, and would
// have come to any earlier attempt as well. So what follows is in no log either, and gets
// other numbers.
func (l *eventLoop) split(p *partitionState, b *batch, err *forward.Error, block *sarama.ProduceResponseBlock, now time.Time) {
	l.rewindSequence(p)
	p.pop()
	p.failure = failure{}
	l.metrics.splits.Inc()
	single, large := len(b.records) == 1, err.Class == forward.TooLarge
	if single && (!large || b.fallback == len(fallbackCodecs)) {
		l.complete(b, err, false)
		l.schedule(p, now)
		return
	}
	if large && !single {
		// The next batches for the topic need not learn it again.
		p.topic.limit = max(min(p.topic.limit, b.bytes/2), minBatchLimit)
	}
	bad := badRecords(block, len(b.records))
	var parts []*batch
	switch {
	case single:
		parts = append(parts, l.subBatch(b, b.records, nil))
		parts[0].fallback = b.fallback + 1
	case large || len(bad) == 0:
		half := len(b.records) / 2
		parts = append(parts, l.subBatch(b, b.records[:half], nil), l.subBatch(b, b.records[half:], nil))
	default:
		parts = l.splitAround(b, bad, err)
	}
	l.bytes -= b.bytes
	b.completed = true
	b.recycle()
	p.queue = slices.Insert(p.queue, 0, parts...)
	l.schedule(p, now)
}

// badRecords are the records that the broker names as the reason, in order.
func badRecords(block *sarama.ProduceResponseBlock, n int) []int {
	if block == nil {
		return nil
	}
	var bad []int
	for _, e := range block.RecordErrors {
		if i := int(e.BatchIndex); i >= 0 && i < n {
			bad = append(bad, i)
		}
	}
	slices.Sort(bad)
	return slices.Compact(bad)
}

// splitAround divides a batch into runs of good records and runs of refused ones. The
// refused ones keep their place, because the lane hears in order.
func (l *eventLoop) splitAround(b *batch, bad []int, err *forward.Error) []*batch {
	var parts []*batch
	from := 0
	for len(bad) > 0 {
		run := 1
		for run < len(bad) && bad[run] == bad[0]+run {
			run++
		}
		if bad[0] > from {
			parts = append(parts, l.subBatch(b, b.records[from:bad[0]], nil))
		}
		from = bad[0] + run
		parts = append(parts, l.subBatch(b, b.records[bad[0]:from], err))
		bad = bad[run:]
	}
	if from < len(b.records) {
		parts = append(parts, l.subBatch(b, b.records[from:], nil))
	}
	return parts
}

// subBatch makes a batch of a run of another's records.
func (l *eventLoop) subBatch(b *batch, records []delay.Outgoing, refused *forward.Error) *batch {
	n := newBatch(b.part, b.first)
	n.stampMS, n.rejected = b.stampMS, refused
	for i := range records {
		n.add(&records[i], recordSize(&records[i]), b.floorMS)
	}
	l.bytes += n.bytes
	return n
}

// IsTransport says whether an error of AsyncProduce means that the connection is
// of no use any more, and not that this request could not be made.
func (a *response) isTransport() bool {
	return a.err != nil && !errors.As(a.err, new(sarama.PacketEncodingError)) && !errors.As(a.err, new(sarama.KError))
}
