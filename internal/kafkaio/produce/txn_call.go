package produce

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// maxTxnRecords limits the records of the Transact calls that share a transaction. A single call may exceed it.
const maxTxnRecords = 10_000

type txnCall struct {
	ctx     context.Context //nolint:containedctx // the waiting caller's
	records []delay.Outgoing
	session membership
	offsets []txnOffset
	done    chan error // capacity 1
	err     error      // an error that this call caused; only the goroutine of Transactor.run uses it
}

type membership struct {
	group, member, instance string
	generation              int32
}

type txnOffset struct {
	connection.TopicPartition
	connection.Committed
}

func newTxnCall(ctx context.Context, records []delay.Outgoing, o GroupOffsets) *txnCall {
	c := &txnCall{
		ctx: ctx, records: records, done: make(chan error, 1),
		session: membership{group: o.Group, member: o.Member, instance: o.Instance, generation: o.Generation},
	}
	if o.Member == "" {
		c.session.generation = sarama.GroupGenerationUndefined
	}
	for topic, partitions := range o.Offsets {
		for p, committed := range partitions {
			c.offsets = append(c.offsets, txnOffset{connection.TopicPartition{Topic: topic, Partition: p}, committed})
		}
	}
	return c
}

// reply sends the result to the caller of Transact. Only the first result is sent.
func (c *txnCall) reply(err error) {
	select {
	case c.done <- err:
	default:
	}
}

func (c *txnCall) failed() bool { return c.err != nil }

func (c *txnCall) rejectRecord(index int, err *kafkaio.Error) {
	refused := &kafkaio.RecordError{Index: index, Err: err}
	if first, ok := errors.AsType[*kafkaio.RecordError](c.err); ok {
		first.Others = append(first.Others, refused)
		return
	}
	c.err = refused
}

func (c *txnCall) cancelled() bool { return c.ctx.Err() != nil }

// enqueue queues a Transact call for the next transaction. It returns false if the transactor is closed.
func (t *Transactor) enqueue(c *txnCall) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.queue = append(t.queue, c)
	wait.Signal(t.wake)
	return true
}

// withdraw removes a Transact call from the queue. It returns false if a transaction has already taken the call.
func (t *Transactor) withdraw(c *txnCall) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.queue, c)
	if i >= 0 {
		t.queue = slices.Delete(t.queue, i, i+1)
	}
	return i >= 0
}

// take dequeues the Transact calls for the next transaction. It stops before a call that commits an offset for the same group and
// partition as an earlier call. The later call goes into a later transaction, which runs even if the earlier call fails. So a caller
// whose offset depends on an earlier call must wait for that call's result.
func (t *Transactor) take() (calls []*txnCall, closed bool) {
	type offsetOf struct {
		group string
		connection.TopicPartition
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := make(map[offsetOf]bool)
	n := 0
	records := 0
	for _, c := range t.queue {
		records += len(c.records)
		again := slices.ContainsFunc(c.offsets, func(o txnOffset) bool { return taken[offsetOf{c.session.group, o.TopicPartition}] })
		if n > 0 && (again || records > maxTxnRecords) {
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

// delivery collects the acknowledgements of a transaction's records.
type delivery struct {
	records   []deliveredRecord
	topics    map[string][]delay.Outgoing
	remaining atomic.Int64
	done      chan struct{} // closed when remaining is 0
}

// deliveredRecord is the Tag of a record in flight: it links the record's acknowledgement to its transaction.
type deliveredRecord struct {
	delivery *delivery
	call     *txnCall
	index    int            // index of the record in its call
	err      *kafkaio.Error // set before remaining is decremented
}

func newDelivery(calls []*txnCall) *delivery {
	n := 0
	for _, c := range calls {
		n += len(c.records)
	}
	d := &delivery{records: make([]deliveredRecord, 0, n), topics: make(map[string][]delay.Outgoing), done: make(chan struct{})}
	d.remaining.Store(int64(n))
	for _, c := range calls {
		for i, r := range c.records {
			d.records = append(d.records, deliveredRecord{delivery: d, call: c, index: i})
			r.Tag = &d.records[len(d.records)-1]
			d.topics[r.Topic] = append(d.topics[r.Topic], r)
		}
	}
	return d
}

// reportPositions stores each record's partition and offset in its tag, if the tag is a *delay.Position.
func reportPositions(b *batch) {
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

// deliver is the kafkaio.Sink of a Transactor's producer. It passes each acknowledgement to the record's transaction.
func deliver(acks []kafkaio.Ack) {
	for i := range acks {
		r := acks[i].Tag.(*deliveredRecord)
		r.err = acks[i].Err
		if r.delivery.remaining.Add(-1) == 0 {
			close(r.delivery.done)
		}
	}
}

// reportErrors gives each record's error to its Transact call. It returns an error only if a failure affects the whole transaction.
func (d *delivery) reportErrors() error {
	var broken error
	for i := range d.records {
		r := &d.records[i]
		switch {
		case r.err == nil:
		case r.err.Class == kafkaio.Fatal:
			broken = r.err.Err
		default:
			r.call.rejectRecord(r.index, r.err)
		}
	}
	return broken
}
