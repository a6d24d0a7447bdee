package produce

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

var errNoAnswer = errors.New("no answer from the brokers yet")

// endedCall replaces the Tag of a sent record whose call has returned. Answers to it are discarded.
var endedCall call

// awaited reports whether a caller still waits for one of the batch's records. Only a SyncProducer's callers stop waiting.
func (b *batch) awaited() bool {
	return slices.ContainsFunc(b.records, func(r delay.Outgoing) bool { return r.Tag != endedCall })
}

// withdraw answers calls of a SyncProducer at once. A record that was never sent is removed, and fails. One that was sent is
// reported as uncertain, and keeps its place: it is never written after a later record of its partition.
func (l *eventLoop) withdraw(calls map[call]bool, now time.Time) {
	for _, t := range l.topics.byName {
		err := cmp.Or(t.lookupErr, &kafkaio.Error{Class: kafkaio.Transient, Err: errNoAnswer})
		t.unassigned = l.failWithdrawn(t.unassigned, calls, err)
		for _, p := range t.parts {
			if p.busy() {
				l.withdrawFrom(p, calls, now)
			}
		}
	}
}

func (l *eventLoop) withdrawFrom(p *partitionState, calls map[call]bool, now time.Time) {
	class := kafkaio.Transient
	if p.failure.class == kafkaio.NotAuthorized { // A call's deadline may be shorter than the retry timeout.
		class = kafkaio.NotAuthorized
	}
	err := partitionError(p, class, l.withQuota(p.waitReason(), now))
	for _, b := range slices.Concat(p.window, p.queue) {
		l.withdrawFromBatch(b, calls, err)
	}
	p.queue = slices.DeleteFunc(p.queue, func(b *batch) bool { return len(b.records) == 0 })
	if p.open != nil {
		l.withdrawFromBatch(p.open, calls, err)
		if len(p.open.records) == 0 {
			p.open = nil
		}
	}
	if !p.busy() {
		p.failure = failure{}
	}
	l.partitions.markDirty(p)
}

// withdrawFromBatch may leave the batch empty. The caller must then drop it.
func (l *eventLoop) withdrawFromBatch(b *batch, calls map[call]bool, err *kafkaio.Error) {
	for i := range b.records {
		r := &b.records[i]
		c := r.Tag.(call)
		switch {
		case !calls[c]:
		case b.tries > 0:
			r.Tag = endedCall
			c.answer(kafkaio.Ack{Err: err, Uncertain: true})
		default:
			b.bytes -= recordSize(r)
			l.acks.bytes -= recordSize(r)
		}
	}
	if b.tries > 0 {
		return
	}
	b.records = l.failWithdrawn(b.records, calls, err)
	if len(b.records) == 0 {
		l.acks.bytes -= b.bytes
	}
}

// failWithdrawn fails the records of the given calls, and returns the others.
func (l *eventLoop) failWithdrawn(records []delay.Outgoing, calls map[call]bool, err *kafkaio.Error) []delay.Outgoing {
	kept := records[:0]
	for i, r := range records {
		if calls[r.Tag.(call)] {
			l.acks.ack(records[i:i+1], err, false)
		} else {
			kept = append(kept, r)
		}
	}
	clear(records[len(kept):])
	return kept
}

// waitReason returns why a busy partition's records are not acknowledged yet.
func (p *partitionState) waitReason() error {
	if p.node != nil && p.node.dialErr != nil {
		return p.node.dialErr
	}
	return p.oldest().large.explain(cmp.Or(p.failure.err, errNoAnswer))
}
