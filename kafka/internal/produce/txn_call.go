package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// transactMost is how many records the calls that share a transaction may have together.
// One call may have more.
const transactMost = 10_000

// RecordError mirrors kafka.RecordError, which documents the fields.
type RecordError struct {
	Index  int
	Err    *forward.Error
	Others []*RecordError
}

// Error implements error.
func (e *RecordError) Error() string { return fmt.Sprintf("record %d: %v", e.Index, e.Err) }

// Unwrap gives the refusal with its class.
func (e *RecordError) Unwrap() error { return e.Err }

// transactCall is one call of Transact.
type transactCall struct {
	ctx     context.Context //nolint:containedctx // the caller's, who waits for the answer
	records []delay.Outgoing
	session transactSession
	offsets []transactOffset
	done    chan error // capacity 1
	err     error      // what it has failed for by itself; the goroutine's own
}

// transactSession is a membership in a group.
type transactSession struct {
	group, member, instance string
	generation              int32
}

// transactOffset is what is to be stored for a partition.
type transactOffset struct {
	connection.TopicPartition
	connection.Committed
}

func newTransactCall(ctx context.Context, records []delay.Outgoing, o GroupOffsets) *transactCall {
	c := &transactCall{
		ctx: ctx, records: records, done: make(chan error, 1),
		session: transactSession{group: o.Group, member: o.Member, instance: o.Instance, generation: o.Generation},
	}
	if o.Member == "" {
		c.session.generation = sarama.GroupGenerationUndefined
	}
	for topic, partitions := range o.Offsets {
		for p, committed := range partitions {
			c.offsets = append(c.offsets, transactOffset{connection.TopicPartition{Topic: topic, Partition: p}, committed})
		}
	}
	return c
}

// answer tells the caller. Only the first answer is heard.
func (c *transactCall) answer(err error) {
	select {
	case c.done <- err:
	default:
	}
}

func (c *transactCall) failed() bool { return c.err != nil }

// blame notes that a record was refused.
func (c *transactCall) blame(index int, err *forward.Error) {
	refused := &RecordError{Index: index, Err: err}
	if first, ok := errors.AsType[*RecordError](c.err); ok {
		first.Others = append(first.Others, refused)
		return
	}
	c.err = refused
}

// left says that the caller's context has ended.
func (c *transactCall) left() bool { return c.ctx.Err() != nil }

// enqueue is false when the transactor is closed.
func (t *Transactor) enqueue(c *transactCall) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.queue = append(t.queue, c)
	connection.Signal(t.wake)
	return true
}

// withdraw takes a call back, unless it is under way.
func (t *Transactor) withdraw(c *transactCall) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.queue, c)
	if i >= 0 {
		t.queue = slices.Delete(t.queue, i, i+1)
	}
	return i >= 0
}

// take gives the calls of the next transaction, in order. A group's partition is in it
// once: the later offset would stand also if the earlier call failed.
func (t *Transactor) take() (calls []*transactCall, closed bool) {
	type offsetOf struct {
		group string
		connection.TopicPartition
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := make(map[offsetOf]bool)
	n, records := 0, 0
	for _, c := range t.queue {
		records += len(c.records)
		again := slices.ContainsFunc(c.offsets, func(o transactOffset) bool { return taken[offsetOf{c.session.group, o.TopicPartition}] })
		if n > 0 && (again || records > transactMost) {
			break
		}
		for _, o := range c.offsets {
			taken[offsetOf{c.session.group, o.TopicPartition}] = true
		}
		n++
	}
	calls = slices.Clone(t.queue[:n])
	t.queue = slices.Delete(t.queue, 0, n)
	return calls, t.closed
}

// delivery is what became of the records of a transaction.
type delivery struct {
	records []deliveredRecord
	topics  map[string][]delay.Outgoing
	left    atomic.Int64
	done    chan struct{} // closed when none is left
}

// deliveredRecord is the tag of a record on its way.
type deliveredRecord struct {
	delivery *delivery
	call     *transactCall
	index    int            // in the call
	err      *forward.Error // written before left is counted down
}

func newDelivery(calls []*transactCall) *delivery {
	n := 0
	for _, c := range calls {
		n += len(c.records)
	}
	d := &delivery{records: make([]deliveredRecord, 0, n), topics: make(map[string][]delay.Outgoing), done: make(chan struct{})}
	d.left.Store(int64(n))
	for _, c := range calls {
		for i, r := range c.records {
			d.records = append(d.records, deliveredRecord{delivery: d, call: c, index: i})
			r.Tag = &d.records[len(d.records)-1]
			d.topics[r.Topic] = append(d.topics[r.Topic], r)
		}
	}
	return d
}

// reportPositions fills in the tags that ask where their records were written.
func reportPositions(b *produceBatch) {
	for i := range b.records {
		r := b.records[i].Tag.(*deliveredRecord)
		at, ok := r.call.records[r.index].Tag.(*delay.Position)
		switch {
		case !ok:
		case b.offset < 0:
			*at = delay.Position{}
		default:
			*at = delay.Position{Topic: b.records[i].Topic, Partition: b.part.index, Offset: b.offset + int64(i)}
		}
	}
}

// deliver is the sink of a transactor's producer.
func deliver(acks []forward.Ack) {
	for i := range acks {
		r := acks[i].Tag.(*deliveredRecord)
		r.err = acks[i].Err
		if r.delivery.left.Add(-1) == 0 {
			close(r.delivery.done)
		}
	}
}

// blame tells the calls which of their records were refused. The error is one that
// concerns the transaction and no record.
func (d *delivery) blame() error {
	var broken error
	for i := range d.records {
		r := &d.records[i]
		switch {
		case r.err == nil:
		case r.err.Class == forward.Fatal:
			broken = r.err.Err
		default:
			r.call.blame(r.index, r.err)
		}
	}
	return broken
}
