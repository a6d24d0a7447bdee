package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/dev/load"
)

// transfer is the cost of moving records from one topic to another.
type transfer struct {
	records int
	took    time.Duration // time until the last append
	cpu     time.Duration // CPU time of the process that moved the records
}

func (t transfer) rate() float64 { return float64(t.records) / t.took.Seconds() }

// cpuPerRecord returns the CPU time per record in microseconds.
func (t transfer) cpuPerRecord() float64 { return t.cpu.Seconds() * 1e6 / float64(t.records) }

func (t transfer) String() string {
	return fmt.Sprintf("%v, %.0f/s, %.2f us of CPU each", t.took.Round(time.Millisecond), t.rate(), t.cpuPerRecord())
}

// writer is the producer of the benchmark's baseline, which copies one topic to another. write is safe for concurrent use.
type writer interface {
	write(ctx context.Context, records []delay.Record) error
	// Close waits until all records are acknowledged.
	Close(ctx context.Context) error
}

// copy copies a topic, and times that from the first fetch to the last append.
func (b *bench) copy(ctx context.Context, from, to string, open func(c *cluster, to string) writer) transfer {
	n := b.o.records
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(n))
	defer cancel()
	w := open(b.cluster, to)
	runtime.GC() // Collect the previous run's garbage before the timing starts.
	var began time.Time
	before := must(usageOf(os.Getpid()))
	check(errors.Join(try(func() {
		began = b.cluster.scan(ctx, from, func(records []delay.Record) error { return w.write(ctx, records) })
	}), w.Close(ctx)))
	after := must(usageOf(os.Getpid()))
	_, last := b.appendSpan(ctx, to)
	return transfer{records: n, took: last.Sub(began), cpu: after.cpu - before.cpu}
}

// appendSpan returns the first and last append time of a topic, which must hold as many records as the flag -n says.
func (b *bench) appendSpan(ctx context.Context, topic string) (first, last time.Time) {
	b.cluster.awaitStable(ctx, topic)
	found := b.cluster.readWith(ctx, topic, noDue)
	if len(found) != b.o.records {
		check(fmt.Errorf("%s has %d records, not %d", topic, len(found), b.o.records))
	}
	return found.appendSpan()
}

// saramaWriter is sarama's AsyncProducer, with the scheduler's batching and acks. Its channels and
// batches bound its memory.
type saramaWriter struct {
	producer sarama.AsyncProducer
	client   sarama.Client
	to       string
	results  errgroup.Group
}

func openSarama(c *cluster, to string) writer {
	conf := sarama.NewConfig()
	conf.ClientID = "bench-copy"
	conf.Version = sarama.V3_9_0_0
	conf.ChannelBufferSize = 1024
	conf.Net.MaxOpenRequests = 1 // sarama requires this for idempotence
	conf.Producer.Idempotent = true
	conf.Producer.RequiredAcks = sarama.WaitForAll
	conf.Producer.Compression = sarama.CompressionNone
	conf.Producer.Partitioner = sarama.NewMurmur2Partitioner
	conf.Producer.MaxMessageBytes = produce.DefaultBatchBytes
	conf.Producer.Flush.MaxMessages = produce.DefaultBatchRecords
	conf.Producer.Flush.Frequency = linger
	conf.Producer.Return.Successes = true
	conf.Producer.Retry.Max = 1000
	w := &saramaWriter{client: must(sarama.NewClient(c.brokers, conf)), to: to}
	_, err := w.client.Partitions(to) // Fetch the topic's metadata before the timing starts.
	if err == nil {
		w.producer, err = sarama.NewAsyncProducerFromClient(w.client)
	}
	if err != nil {
		check(errors.Join(fmt.Errorf("set up sarama's producer: %w", err), w.client.Close()))
	}
	w.results.Go(func() error {
		for range w.producer.Successes() { // The producer blocks unless this channel is drained.
		}
		return nil
	})
	w.results.Go(func() (err error) {
		for e := range w.producer.Errors() {
			err = e.Err
		}
		return err
	})
	return w
}

func (w *saramaWriter) write(ctx context.Context, records []delay.Record) error {
	for i := range records {
		r := &records[i]
		m := &sarama.ProducerMessage{Topic: w.to, Headers: make([]sarama.RecordHeader, len(r.Headers))}
		if r.Key != nil {
			m.Key = sarama.ByteEncoder(r.Key)
		}
		if r.Value != nil {
			m.Value = sarama.ByteEncoder(r.Value)
		}
		for j, h := range r.Headers {
			m.Headers[j] = sarama.RecordHeader(h)
		}
		select {
		case w.producer.Input() <- m:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Close flushes and closes the producer. sarama abandons retries on close, which is harmless because the benchmark causes none.
func (w *saramaWriter) Close(context.Context) error {
	w.producer.AsyncClose()
	return errors.Join(w.results.Wait(), w.client.Close())
}

// ownWriter writes with the scheduler's Kafka producer, without running a scheduler.
type ownWriter struct {
	*load.Sender
	to string
}

func openOwn(c *cluster, to string) writer { return ownWriter{c.newSender(linger), to} }

func (w ownWriter) write(ctx context.Context, records []delay.Record) error {
	return w.Send(ctx, w.to, outgoing(w.to, records))
}

func outgoing(topic string, records []delay.Record) []delay.Outgoing {
	out := make([]delay.Outgoing, len(records))
	for i := range records {
		r := &records[i]
		out[i] = delay.Outgoing{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers}
	}
	return out
}
