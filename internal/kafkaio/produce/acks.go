package produce

import (
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// acknowledger counts the unacknowledged records and reports their outcomes to the kafkaio.Sink.
type acknowledger struct {
	*loopEnv
	sink      kafkaio.Sink
	onWritten func(*batch) // optional; called before a written batch is acknowledged

	queued   []kafkaio.Ack // acknowledgements that the next flush passes to the sink
	pending  int           // records accepted and not yet acknowledged
	bytes    int           // size of the unacknowledged records, except those that still wait for topic metadata
	reported int           // this event loop's contribution to the shared metric of bytes in flight
}

func (ak *acknowledger) ack(records []delay.Outgoing, err *kafkaio.Error, uncertain bool) {
	for i := range records {
		ak.queued = append(ak.queued, kafkaio.Ack{Tag: records[i].Tag, Err: err, Uncertain: uncertain})
	}
	ak.pending -= len(records)
}

func (ak *acknowledger) complete(b *batch, err *kafkaio.Error, uncertain bool) {
	if ak.transaction != nil && (b.ambiguous || b.attempts > 0) {
		ak.transaction.repeated.Store(true)
	}
	if err == nil && ak.onWritten != nil {
		ak.onWritten(b)
	}
	from := len(ak.queued)
	ak.ack(b.records, err, uncertain)
	for i := from; i < len(ak.queued); i++ {
		ak.queued[i].Released = b.attempts == 0
	}
	ak.bytes -= b.bytes
	if err == nil {
		ak.metrics.records.Add(float64(len(b.records)))
	}
	b.completed = true
	b.recycle()
}

func (ak *acknowledger) flush() {
	if len(ak.queued) > 0 {
		ak.sink(ak.queued)
		clear(ak.queued)
		ak.queued = ak.queued[:0]
	}
}

// reportBytes updates the gauge of bytes in flight. It adds the change instead of setting the value, because all event loops
// of a Pool share the gauge.
func (ak *acknowledger) reportBytes(bytes int) {
	if bytes != ak.reported {
		ak.metrics.inFlight.Add(float64(bytes - ak.reported))
		ak.reported = bytes
	}
}

func (ak *acknowledger) failUnassigned(t *topicState, err *kafkaio.Error) {
	if n := len(t.unassigned); n > 0 {
		ak.ack(t.unassigned, err, false)
		ak.metrics.returned.Add(float64(n))
		ak.log.Info("produce failed: records were not written", zap.String("topic", t.name), zap.Int("records", n), zap.Error(err.Err))
	}
	t.unassigned = nil
}

// requeueWindow moves a partition's sent batches back to its send queue, where they will get new sequence numbers.
// A batch that is known to be written is acknowledged instead. That acknowledgement can overtake an earlier batch, but only if the
// broker lost the earlier batch, which has already broken the order.
func (ak *acknowledger) requeueWindow(p *partitionState) {
	back := make([]*batch, 0, len(p.window))
	for _, b := range p.window {
		if b.written {
			ak.complete(b, nil, false)
			continue
		}
		b.sequenced = false
		back = append(back, b)
	}
	clear(p.window)
	p.window = p.window[:0]
	p.deferred = nil
	p.skipped = 0
	p.queue = slices.Insert(p.queue, 0, back...)
}
