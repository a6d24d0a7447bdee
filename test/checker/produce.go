package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
)

// connectProducer makes the client that writes the records. It compresses with snappy, unless the flag -varied is set.
func (r *run) connectProducer() (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.MaxBufferedRecords(100_000), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(25 * time.Millisecond)}
	if r.o.varied {
		compressor, err := newRotatingCompressor()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.WithCompressor(compressor))
	}
	return r.connect(opts...)
}

// produce writes all records. It returns their acknowledgement times in epoch ms, indexed by record number, with 0 for a
// record that was not written. Offsets and due times are not returned: the checker reads them from the source topic.
func (r *run) produce(ctx context.Context) (acked []int64, err error) {
	if r.o.pin || r.o.trim {
		if err := r.writePin(ctx); err != nil {
			return nil, err
		}
	}
	writes := plan(r.o)
	r.planned = len(writes)
	var overtime []int64
	var overtimeErr error
	var wg sync.WaitGroup
	wg.Go(func() { overtime, overtimeErr = r.writeOvertime(ctx, len(writes), r.write) })
	acked, err = r.writePlan(ctx, writes)
	wg.Wait()
	return append(acked, overtime...), errors.Join(err, overtimeErr)
}

// writePlan writes the planned records, and returns their acknowledgement times.
func (r *run) writePlan(ctx context.Context, writes []write) ([]int64, error) {
	acked := make([]int64, len(writes))
	ack := func(number int, at int64) { acked[number] = at }
	began := time.Now()
	if r.o.transaction == 0 {
		return acked, r.write(ctx, began, writes, ack)
	}
	// Write the ordinary records first, and then the cancels and replacements. The plan has them in that order, because only the
	// flag -rate would interleave them, and -transaction excludes -rate.
	first, rest := writes[:r.o.records], writes[r.o.records:]
	if err := r.write(ctx, began, first, ack); err != nil {
		return nil, err
	}
	return acked, r.behindTransaction(ctx, first, func() error { return r.write(ctx, began, rest, ack) })
}

// writePin writes a record with a delay of one day, which keeps its partition's committed offset from
// advancing. The record has no sequence number, so the delivery checks ignore it.
func (r *run) writePin(ctx context.Context) error {
	r.pin = &kgo.Record{Topic: r.source(), Headers: []kgo.RecordHeader{text("target-topic", r.target(0)), text("delay-ms", "86400000")}}
	if r.o.trim {
		r.pin.Key, r.pin.Headers = []byte("pin"), append(r.pin.Headers, text(nameHeader, "pin"))
	}
	return r.client.ProduceSync(ctx, r.pin).FirstErr()
}

// cancelPin checks that a cancel also applies to the scheduler's copy of a record (carry). It cancels the record from writePin
// once the original is deleted. The copy exists by then, because -trim deletes only below the committed offset. If the cancel has
// no effect, the copy stays pending and the committed offset never reaches the log's end.
func (r *run) cancelPin(ctx context.Context) error {
	if !await(ctx, r.o.grace, func() bool { return r.log.deletedAt(topicPartition{r.pin.Topic, r.pin.Partition}, r.pin.Offset) > 0 }) {
		return fmt.Errorf("the commit of %s/%d has not passed the pending offset %d: it was not carried", r.pin.Topic, r.pin.Partition, r.pin.Offset)
	}
	return r.client.ProduceSync(ctx, &kgo.Record{Topic: r.pin.Topic, Key: r.pin.Key, Headers: []kgo.RecordHeader{text(cancelHeader, "pin")}}).FirstErr()
}

func text(key, value string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: key, Value: []byte(value)}
}

// write produces each record at its time and waits for all acknowledgements.
func (r *run) write(ctx context.Context, began time.Time, writes []write, ack func(number int, at int64)) error {
	var wg sync.WaitGroup
	errs := make([]error, len(writes))
	for i, w := range writes {
		if d := time.Until(began.Add(w.at)); d > 0 {
			wait.Sleep(ctx, d) // If ctx has ended, Produce fails.
		}
		if r.detached.Load() {
			break
		}
		wg.Add(1)
		r.client.Produce(ctx, r.record(w), func(_ *kgo.Record, err error) {
			defer wg.Done()
			ack(w.number, time.Now().UnixMilli())
			errs[i] = err
		})
	}
	wg.Wait()
	if r.o.attach != "" && !r.detached.Load() {
		errs = append(errs, errors.New("all records were written before standard input ended: raise -n"))
	}
	return errors.Join(errs...)
}

// behindTransaction calls produce while a transaction is open, so Kafka acknowledges records that no scheduler can read yet. The
// transaction contains a cancel for each named record in victims, and is aborted to check that aborted cancels have no effect.
func (r *run) behindTransaction(ctx context.Context, victims []write, produce func() error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.seeds()...), kgo.TransactionalID("check-"+r.id), kgo.TransactionTimeout(15*time.Minute))
	if err != nil {
		return fmt.Errorf("connect for a transaction: %w", err)
	}
	defer client.Close()
	var cancels []*kgo.Record
	for _, w := range victims {
		if w.named {
			cancels = append(cancels, r.record(write{number: w.number, first: w.first, cancel: true}))
		}
	}
	if err := client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	if err := client.ProduceSync(ctx, cancels...).FirstErr(); err != nil {
		return fmt.Errorf("produce in a transaction: %w", err)
	}
	if err := produce(); err != nil {
		return err
	}
	// Keep the transaction open for the time given by the flag -transaction. Stop early if all the records have
	// been delivered, which a correct scheduler never does.
	open, cancel := context.WithTimeout(ctx, r.o.transaction)
	defer cancel()
	sent := 0
	err = r.consume(open, r.targets(), func(*kgo.Record) { sent++ }, func() bool { return sent >= len(victims) })
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("read the targets: %w", err)
	}
	if err := client.EndTransaction(ctx, kgo.TryAbort); err != nil {
		return fmt.Errorf("abort the transaction: %w", err)
	}
	return nil
}

// record builds the Kafka record for w, with duplicate, binary, empty and null headers.
func (r *run) record(w write) *kgo.Record {
	rec := &kgo.Record{Topic: r.source(), Value: r.o.value(w), Key: w.key(), Timestamp: time.Now().Add(-w.behind)}
	rec.Headers = []kgo.RecordHeader{text(numberHeader, fmt.Sprintf("%s %d", r.id, w.number))}
	switch {
	case w.named:
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: nameHeader, Value: w.name(r.o.partitions)})
	case w.cancel:
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: cancelHeader, Value: w.name(r.o.partitions)})
		// A cancel needs no other header. Give half of the cancels delay headers anyway, to check that they are not forwarded.
		if w.number%2 == 0 {
			return rec
		}
	}
	rec.Headers = append(rec.Headers, []kgo.RecordHeader{
		{Key: "trace", Value: []byte{0, 1, 255, 10}},
		{Key: "target-topic", Value: []byte(r.target(w.target))},
		{Key: "trace", Value: []byte("second")},
		{Key: "delay-ms", Value: strconv.AppendInt(nil, w.delay.Milliseconds(), 10)},
		{Key: "empty", Value: []byte{}},
		{Key: "null"},
	}...)
	if r.o.expires() && w.behind > w.delay {
		rec.Headers = append(rec.Headers, text(overdueHeader, fmt.Sprint((w.behind-w.delay).Milliseconds())))
	}
	if r.o.tenants > 0 {
		rec.Headers = append(rec.Headers, text(tenantHeader, strconv.Itoa(w.first%r.o.tenants)))
	}
	if w.added {
		rec.Topic = r.addedSource()
	}
	if w.retry {
		rec.Topic = r.retrySource()
		rec.Headers = append(rec.Headers, text(retryCountHeader, "1"))
	}
	if w.reason != "" {
		rec.Headers = append(rec.Headers, text(reasonHeader, w.reason), deadLetterCauses[w.reason])
	}
	return rec
}
