package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// Defaults of Options.
const (
	// DefaultBatchBytes limits the size of a batch. It leaves a margin below the brokers' default limit of 1048588 bytes.
	DefaultBatchBytes = 900_000
	// DefaultBatchRecords limits the records of a batch, and thereby how many are resent when the broker rejects one.
	DefaultBatchRecords   = 20_000
	DefaultProduceTimeout = 10 * time.Second
	// DefaultPatience is how long a failing write is retried. It is long enough for a leader election, and short enough to report
	// a failing topic promptly.
	DefaultPatience = 3 * time.Second
	// DefaultSlowAfter is the response time that counts as slow. A healthy broker responds much faster.
	DefaultSlowAfter = 250 * time.Millisecond
)

// Options mirrors kafka.ProducerOptions, which documents the fields.
type Options struct {
	connection.Options
	Compression     string
	Linger          time.Duration
	MaxBatchBytes   int
	MaxBatchRecords int
	RequestTimeout  time.Duration
	Patience        time.Duration
	SlowAfter       time.Duration
}

func (o Options) withDefaults() Options {
	o.RequestTimeout = cmp.Or(o.RequestTimeout, o.ProduceTimeout, DefaultProduceTimeout)
	o.Patience = cmp.Or(o.Patience, DefaultPatience)
	o.SlowAfter = cmp.Or(o.SlowAfter, DefaultSlowAfter)
	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, DefaultBatchBytes)
	o.MaxBatchRecords = cmp.Or(o.MaxBatchRecords, DefaultBatchRecords)
	return o
}

func (o Options) validate() error {
	errs := []error{o.Validate()}
	if _, ok := codecs[o.Compression]; !ok {
		errs = append(errs, fmt.Errorf("unknown compression %q: use none, gzip, snappy, lz4 or zstd", o.Compression))
	}
	if o.MaxBatchBytes < 0 || o.MaxBatchRecords < 0 {
		errs = append(errs, fmt.Errorf("batch limits of %d bytes and %d records are negative", o.MaxBatchBytes, o.MaxBatchRecords))
	}
	if o.MaxRequestBytes != 0 && o.MaxRequestBytes < minRequestLimit {
		errs = append(errs, fmt.Errorf("request limit of %d bytes is below %d: check forward.max_request_size (Options.MaxRequestBytes in Go)",
			o.MaxRequestBytes, minRequestLimit))
	}
	if durations := []time.Duration{o.Linger, o.RequestTimeout, o.Patience, o.SlowAfter}; slices.Min(durations) < 0 {
		errs = append(errs, fmt.Errorf("a duration of the producer is negative: %v", slices.Min(durations)))
	}
	return errors.Join(errs...)
}

// Producer is an idempotent producer with acks=all.
type Producer struct {
	loop *eventLoop
	once sync.Once // Close starts the shutdown only once
}

// New starts a producer without waiting for a broker.
func New(o Options, sink kafkaio.Sink, log *zap.Logger, reg prometheus.Registerer) (*Producer, error) {
	p, err := newProducer(o, sink, log, reg)
	if err == nil {
		p.loop.start()
	}
	return p, err
}

func newProducer(o Options, sink kafkaio.Sink, log *zap.Logger, reg prometheus.Registerer) (*Producer, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("create producer: %w", err)
	}
	return &Producer{loop: newEventLoop(o, sink, log.Named("producer"), newMetrics(reg))}, nil
}

// Produce implements kafkaio.Producer.
func (p *Producer) Produce(topic string, records []delay.Outgoing) {
	if len(records) > 0 {
		p.loop.inbox.add(topic, records, time.Now().UnixMilli())
	}
}

// Resolve implements kafkaio.Producer: it returns why a topic cannot be written, or nil. It also connects to the topic's
// leaders, and makes a topic that was rejecting records after a failure accept them again. The forwarder calls Resolve before
// it starts or resumes sending to a topic.
func (p *Producer) Resolve(ctx context.Context, topic string) *kafkaio.Error {
	view, err := p.loop.metadata.await(ctx, topic)
	if err != nil {
		return lookupError(topic, err)
	}
	// The event loop runs this function after the metadata update, and after all records produced before Resolve was called.
	p.loop.inbox.post(func(now time.Time) {
		p.loop.topics.resume(topic, now)
		p.loop.preconnect(topic, now)
	})
	return view.writeError()
}

// ResolvePart implements kafkaio.Producer: it returns why one partition cannot be written, or nil.
// If the partition can be written, it accepts records again after an earlier failure.
func (p *Producer) ResolvePart(ctx context.Context, topic string, partition int32) *kafkaio.Error {
	view, err := p.loop.metadata.await(ctx, topic)
	if err != nil {
		return lookupError(topic, err)
	}
	if refusal := view.partitionWriteError(partition); refusal != nil {
		return refusal
	}
	p.loop.inbox.post(func(now time.Time) {
		if t := p.loop.topics.byName[topic]; t != nil && int(partition) < len(t.parts) {
			p.loop.partitions.resumePartition(t.parts[partition], now)
		}
	})
	return nil
}

func lookupError(topic string, err error) *kafkaio.Error {
	return &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("look up topic %s: %w", topic, err)}
}

// Close rejects new records, and waits until the accepted ones are acknowledged or ctx ends. If ctx ends first, records in
// flight are reported as uncertain, and unsent ones as failed. Close is idempotent.
func (p *Producer) Close(ctx context.Context) error {
	l := p.loop
	p.once.Do(func() { l.inbox.post(l.beginClose) })
	select {
	case <-l.ended:
	case <-ctx.Done():
		l.inbox.post(l.abandon)
		<-l.ended
	}
	l.awaitGoroutines()
	l.handle.Close()
	if n := l.abandoned; n > 0 {
		return fmt.Errorf("close producer: %d records were not acknowledged: %w", n, context.Cause(ctx))
	}
	return nil
}

// Written is the result of writing one record. A nil Err means that all in-sync replicas have the record.
type Written struct {
	Tag       any
	Partition int32
	Offset    int64
	Timestamp int64 // set by the broker if the topic uses LogAppendTime
	Err       error
}

// NewTracking returns a producer that reports where each record was written. Each record's Tag must be a *Written.
// The producer fills in the partition, offset and timestamp there before it acknowledges the record.
// To choose the partition yourself, set Written.Partition to 0 or more.
func NewTracking(o Options, sink kafkaio.Sink) (*Producer, error) {
	p, err := newProducer(o, sink, zap.NewNop(), nil)
	if err == nil {
		p.loop.acks.onWritten = fillResults
		p.loop.start()
	}
	return p, err
}

func fillResults(b *batch) {
	for i := range b.records {
		r := b.records[i].Tag.(*Written)
		r.Partition = b.part.index
		r.Timestamp = b.timestamp(i)
		if b.offset != NoOffset {
			r.Offset = b.offset + int64(i)
		}
		if b.appendedMS != 0 {
			r.Timestamp = b.appendedMS
		}
	}
}
