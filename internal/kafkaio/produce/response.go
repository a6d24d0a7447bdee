package produce

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// corruptTries is the number of checksum errors after which the batch itself is assumed to be corrupt,
// rather than damaged in transit.
const corruptTries = 3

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

// handleAttempt applies the broker's response to one send of a batch. A success counts even if the batch was resent since; a
// failure counts only for the latest send.
func (ps *partitionScheduler) handleAttempt(at *attempt, err error, block *sarama.ProduceResponseBlock, now time.Time) {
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
		ps.handleSuccess(p, b, now)
	} else {
		b.ambiguous = b.ambiguous || v.ambiguous
		if at.try == b.tries && b.inFlight {
			ps.handleFailure(p, b, &deferredAction{outcome: v, err: err, block: block}, now)
		}
	}
	ps.applyDeferred(p, now)
}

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

// handleFailure handles the error of one batch. Unless the batch is the partition's oldest, it is simply resent, because it may
// have failed only as a result of an earlier batch's failure. A real error will recur once the batch is the oldest.
func (ps *partitionScheduler) handleFailure(p *partitionState, b *batch, s *deferredAction, now time.Time) {
	p.established = false
	p.resendFrom(b)
	if b != p.window[p.skipped] {
		if s.stale {
			ps.refreshMetadata(p.topic, now)
		}
		ps.schedule(p, now)
		return
	}
	if s.class == kafkaio.Rejected && s.action == actionResend {
		b.corrupt++
		if b.corrupt >= corruptTries {
			s.action = actionSplit
		}
	}
	if s.action == actionResend {
		p.skipped = 0 // Resend from the oldest batch, because the retry may go to another leader.
		if s.class == kafkaio.Rejected {
			s.class = kafkaio.Transient // A checksum error is transient until corruptTries is reached.
		}
		ps.resend(p, s.err, s.outcome, now)
		return
	}
	switch {
	case s.action == actionFail:
		p.skipped = 0 // Any later retry resends from the oldest batch.
	case p.skipped > 0:
		// This batch was resent out of order, because its success would prove that the earlier batches were written (see probeNext).
		// The broker rejected it. Try the next batch if possible; otherwise resend all batches under a new producer id or epoch.
		s.action = actionResequence
	}
	p.deferred = s
}

// handleSuccess completes a written batch once all earlier ones are complete.
func (ps *partitionScheduler) handleSuccess(p *partitionState, b *batch, now time.Time) {
	b.inFlight = false
	b.written = true
	p.established = true
	p.establishedAt = now
	p.failure = failure{}
	p.resolveSkipped(b)
	for len(p.window) > 0 && p.window[0].written {
		p.deferred = nil // An earlier attempt succeeded, so drop the recorded failure.
		ps.acks.complete(p.pop(), nil, false)
	}
	ps.schedule(p, now)
}

func (ps *partitionScheduler) resend(p *partitionState, err error, v outcome, now time.Time) {
	p.failure.record(err, v.class, now)
	p.failure.retryAt = now.Add(retryAfter(p.failure.count))
	p.failure.count++
	if v.stale {
		ps.refreshMetadata(p.topic, now)
	}
	ps.schedule(p, now)
}

// split divides a batch that the broker rejected, and queues the parts. The batch must be the partition's oldest.
// A batch of one record fails instead, unless it was too large and another compression codec is left to try.
//
// The parts can reuse the batch's sequence numbers, because the batch was never written: brokers check size and validity before
// they append. No later batch was written either, because brokers accept batches only in sequence.
func (ps *partitionScheduler) split(p *partitionState, b *batch, err *kafkaio.Error, block *sarama.ProduceResponseBlock, now time.Time) {
	ps.sequencer.rewindSequence(p)
	p.pop()
	p.failure = failure{}
	ps.metrics.splits.Inc()
	single := len(b.records) == 1
	large := err.Class == kafkaio.TooLarge
	if single && (!large || b.fallback == len(fallbackCodecs)) {
		ps.acks.complete(b, err, false)
		ps.schedule(p, now)
		return
	}
	if large && !single {
		// Lower the topic's batch size, so that later batches are not rejected too.
		p.topic.limit = max(min(p.topic.limit, b.bytes/2), minBatchLimit)
	}
	bad := badRecords(block, len(b.records))
	var parts []*batch
	switch {
	case single:
		parts = append(parts, ps.subBatch(b, b.records, nil))
		parts[0].fallback = b.fallback + 1
	case large || len(bad) == 0:
		half := len(b.records) / 2
		parts = append(parts, ps.subBatch(b, b.records[:half], nil), ps.subBatch(b, b.records[half:], nil))
	default:
		parts = ps.splitAround(b, bad, err)
	}
	ps.acks.bytes -= b.bytes
	b.completed = true
	b.recycle()
	p.queue = slices.Insert(p.queue, 0, parts...)
	ps.schedule(p, now)
}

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

// splitAround splits a batch into consecutive parts that hold either only good or only rejected records. The rejected parts
// are not sent, but keep their place in the queue, so that outcomes are reported in the records' order.
func (ps *partitionScheduler) splitAround(b *batch, bad []int, err *kafkaio.Error) []*batch {
	var parts []*batch
	from := 0
	for len(bad) > 0 {
		run := 1
		for run < len(bad) && bad[run] == bad[0]+run {
			run++
		}
		if bad[0] > from {
			parts = append(parts, ps.subBatch(b, b.records[from:bad[0]], nil))
		}
		from = bad[0] + run
		parts = append(parts, ps.subBatch(b, b.records[bad[0]:from], err))
		bad = bad[run:]
	}
	if from < len(b.records) {
		parts = append(parts, ps.subBatch(b, b.records[from:], nil))
	}
	return parts
}

func (ps *partitionScheduler) subBatch(b *batch, records []delay.Outgoing, refused *kafkaio.Error) *batch {
	n := newBatch(b.part, b.first)
	n.stampMS = b.stampMS
	n.large = b.large
	n.rejected = refused
	for i := range records {
		n.add(&records[i], recordSize(&records[i]), b.floorMS)
	}
	ps.acks.bytes += n.bytes
	return n
}

// isTransport reports whether the error is a broken connection, rather than a Kafka error code or an encoding
// error.
func (a *response) isTransport() bool {
	return a.err != nil && !errors.As(a.err, new(sarama.PacketEncodingError)) && !errors.As(a.err, new(sarama.KError))
}

// applyDeferred splits, fails or resends a partition's failed batch, once all of the partition's requests are answered.
// It has to wait for them, because these actions may change sequence numbers.
func (ps *partitionScheduler) applyDeferred(p *partitionState, now time.Time) {
	s := p.deferred
	if s == nil || p.awaitsResponse() {
		return
	}
	p.deferred = nil
	switch b := p.window[0]; {
	case ps.transaction != nil && s.action == actionResequence:
		ps.failAll(p, partitionError(p, kafkaio.Fatal, s.err), now)
	case s.action == actionSplit && b.ambiguous && ps.reportsDoubt:
		ps.abandonRejected(p, s, now)
	case s.action == actionSplit && b.restamp(s.err, now):
		ps.resend(p, s.err, outcome{class: kafkaio.Transient}, now)
	case s.action == actionSplit:
		ps.split(p, b, partitionError(p, s.class, s.err), s.block, now)
	case s.action == actionFail && p.allUnwritten():
		ps.failAll(p, partitionError(p, s.class, s.err), now)
	case s.action == actionResequence && p.probeNext(s.err):
		ps.schedule(p, now)
	case s.action == actionResequence && b.ambiguous && ps.reportsDoubt:
		ps.abandonRejected(p, s, now)
	default:
		if s.action == actionResequence {
			ps.sequencer.resequence(p, s.err)
		}
		ps.resend(p, s.err, s.outcome, now)
	}
}

// abandonRejected reports a rejected batch as uncertain, because an earlier send may have been accepted: under other settings of the
// topic, before an epoch bump, or before the broker lost the sequence numbers. With new numbers, it could be written twice.
// Calls produce the unwritten records behind it again.
func (ps *partitionScheduler) abandonRejected(p *partitionState, s *deferredAction, now time.Time) {
	ps.dropBatches(p, partitionError(p, kafkaio.Transient, errNotSent), partitionError(p, s.class, s.err))
	ps.sequencer.fence(p, now)
}

// sendAgain queues a request's batches for another attempt. revoked means that the request was never written.
func (ps *partitionScheduler) sendAgain(r *request, revoked bool, now time.Time) {
	for i := range r.parts {
		a := &r.parts[i]
		if revoked {
			a.batch.attempts--
		}
		if b := a.batch; !b.completed && b.inFlight && a.try == b.tries {
			b.part.resendFrom(b)
			ps.schedule(b.part, now)
		}
	}
}
