package produce

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// ErrUnsettled means that some records of a BatchWriter may be in the log without an acknowledgement.
var ErrUnsettled = errors.New("some records may or may not be written")

// stallTimeout is how long a BatchWriter resends records in doubt while nothing is acknowledged.
const stallTimeout = time.Minute

// BatchWriter writes many records at a time to given partitions, and never writes one twice: where the broker could
// not recognise a resent record, it reports the record as uncertain. One goroutine uses it.
type BatchWriter struct {
	producer  *Producer
	remaining atomic.Int64  // the records of the running call that have no outcome yet
	uncertain atomic.Bool   // one of them may be written although it failed
	done      chan struct{} // capacity 1; signalled when remaining reaches 0
}

// NewBatchWriter starts a producer without waiting for a broker. It calls permit from any goroutine just before each produce request, and
// treats an error like a broken connection.
func NewBatchWriter(o Options, permit func() error, log *zap.Logger) (*BatchWriter, error) {
	w := &BatchWriter{done: make(chan struct{}, 1)}
	p, err := newProducer(o, w.sink, log, nil)
	if err != nil {
		return nil, err
	}
	p.loop.acks.onWritten = fillResults
	p.loop.reportsDoubt = true
	p.loop.permit = permit
	p.loop.start()
	w.producer = p
	return w, nil
}

func (w *BatchWriter) sink(acks []kafkaio.Ack) {
	for _, ack := range acks {
		if ack.Err != nil {
			ack.Tag.(*Written).Err = ack.Err
		}
		if ack.Uncertain {
			w.uncertain.Store(true)
		}
	}
	if w.remaining.Add(-int64(len(acks))) == 0 {
		w.done <- struct{}{}
	}
}

// Write writes records, given by topic, and returns when each has an outcome. Each Tag must be a *Written, as for NewTracking. A
// record that was not acknowledged gets a *kafkaio.Error there. Only a record that is rejected individually is overtaken.
//
// The only error is ErrUnsettled. Without it, the records that failed are certainly not written. After any failure but
// the rejection of a record, the writer may be closed or refuse further records.
func (w *BatchWriter) Write(ctx context.Context, records map[string][]delay.Outgoing) error {
	var total int64
	for _, some := range records {
		total += int64(len(some))
	}
	if total == 0 {
		return nil
	}
	w.remaining.Store(total)
	for topic, some := range records {
		w.producer.Produce(topic, some)
	}
	cause := w.await(ctx, total)
	if cause != nil {
		w.Close()
		<-w.done
	}
	switch {
	case !w.uncertain.Swap(false):
		return nil
	case cause != nil:
		return fmt.Errorf("%w: %w", ErrUnsettled, cause)
	}
	return ErrUnsettled
}

func (w *BatchWriter) await(ctx context.Context, remaining int64) error {
	tick := time.NewTicker(stallTimeout)
	defer tick.Stop()
	for {
		select {
		case <-w.done:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case now := <-tick.C:
			before := remaining
			remaining = w.remaining.Load()
			if remaining == before && !w.producer.loop.anyThrottled(now) {
				return fmt.Errorf("no acknowledgement for %v", stallTimeout)
			}
		}
	}
}

// Close stops at once. It is idempotent.
func (w *BatchWriter) Close() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = w.producer.Close(ctx) // Write reports the records.
}
