package kafka

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
)

// ProducerOptions configure a Producer.
type ProducerOptions struct {
	Options
	// Compression is none (the default), gzip, snappy, lz4 or zstd.
	Compression string
	// Linger is the longest that a small batch waits for more records. It applies when the batch's partition has nothing in
	// flight, but another request to the same broker is unanswered. On an idle connection, a batch is sent at once.
	Linger time.Duration
	// MaxBatchBytes (default 900,000) and MaxBatchRecords (default 20,000) limit a batch. A
	// larger record is sent alone, because the broker's limit applies after compression.
	MaxBatchBytes   int
	MaxBatchRecords int
	// RequestTimeout is how long a broker may wait for its in-sync replicas. A connection
	// without a response shortly after that is closed. Default: Options.ProduceTimeout.
	RequestTimeout time.Duration
	// Patience is how long a failing write is retried. After that, records that were certainly not written fail as
	// kafkaio.Transient. Records that may have been written are retried until the outcome is known. Default: 3 s.
	Patience time.Duration
	// SlowAfter is the response time from which a request counts as slow. The batches behind a slow request
	// move to another connection. Default: 250 ms.
	SlowAfter time.Duration
}

func (o ProducerOptions) forProducer() produce.Options {
	return produce.Options{
		Options: o.forConnection(), Compression: o.Compression, Linger: o.Linger,
		MaxBatchBytes: o.MaxBatchBytes, MaxBatchRecords: o.MaxBatchRecords,
		RequestTimeout: o.RequestTimeout, Patience: o.Patience, SlowAfter: o.SlowAfter,
	}
}

// Producer is an idempotent producer with acks=all.
type Producer produce.Producer

// NewProducer returns a producer, even if the cluster is down. It reports each record's outcome to sink, from one goroutine.
func NewProducer(o ProducerOptions, sink kafkaio.Sink, log *zap.Logger, reg prometheus.Registerer) (*Producer, error) {
	p, err := produce.New(o.forProducer(), sink, log, reg)
	return (*Producer)(p), err
}

// Produce implements kafkaio.Producer.
func (p *Producer) Produce(topic string, records []delay.Outgoing) {
	(*produce.Producer)(p).Produce(topic, records)
}

// Close rejects new records, and waits until the accepted ones are acknowledged or ctx ends. If ctx ends first, records in
// flight are reported as uncertain, and unsent ones as failed. Close is idempotent.
func (p *Producer) Close(ctx context.Context) error { return (*produce.Producer)(p).Close(ctx) }
