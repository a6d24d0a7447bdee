// Package progresslog reads and writes single records of the progress topic, in which the scheduler stores the completed
// offsets that do not fit into an offset commit.
//
// It has no goroutine: each call borrows a connection and sends its own requests. Each record is a batch of its own, so that a
// read transfers nothing else. Package produce is not used, for two reasons. It would batch records. And it would retry an
// unconfirmed write until that partition recovers, although any other partition would do.
package progresslog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"delay-scheduler/internal/kafkaio/connection"
)

// retryPauses are the pauses before each retry of a read or write. Together they outlast a leader change.
// If the failure lasts longer, the caller gets the error, reports it and retries.
var retryPauses = [...]time.Duration{0, 100 * time.Millisecond, 400 * time.Millisecond}

// Options configure a ProgressLog.
type Options struct {
	connection.Options
	// Topic is the progress topic that is written to.
	Topic string
	// DefaultTopic is the topic that is read when an offset.Address has no topic name.
	DefaultTopic string
}

// Log implements progresslog.Log.
type Log struct {
	opts     Options
	metadata *metadataCache
	// readers and writers have separate limits, because a write waits for replicas.
	readers, writers *connection.Handle
	failures         failures
	metrics          metrics

	closed context.Context //nolint:containedctx // Close cancels it
	close  context.CancelFunc
}

// New returns a progress log. It does not connect yet.
func New(o Options, reg prometheus.Registerer) (*Log, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.ProduceTimeout = cmp.Or(o.ProduceTimeout, connection.RequestTimeout)
	o.Options = o.WithClient()
	l := &Log{opts: o, readers: o.Open(connection.ProgressReads), writers: o.Open(connection.ProgressWrites), metrics: newMetrics(reg)}
	l.metadata = newMetadataCache(o.Open(connection.Delivery))
	l.closed, l.close = context.WithCancel(context.Background())
	return l, nil
}

// Close fails the calls in progress and all later ones.
func (l *Log) Close() {
	l.close()
	l.metadata.handle.Close()
	l.readers.Close()
	l.writers.Close()
}

func (l *Log) scope(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if l.closed.Err() != nil {
		cancel()
	}
	stop := context.AfterFunc(l.closed, cancel)
	return ctx, func() { stop(); cancel() }
}

// withFix adds advice for the operator to an error. The parameter "right" names the ACL that the operation needs.
func withFix(err error, right string) error {
	err = connection.WrapForbidden(err)
	var fix string
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, connection.ErrLogin):
		return err
	case errors.Is(err, connection.ErrForbidden):
		fix = "grant " + right + " on the topic (scheduler topics acls prints the command)"
	case errors.Is(err, connection.ErrUnknownTopic):
		fix = "create it (scheduler topics create)"
	case errors.Is(err, sarama.ErrInvalidTopic):
		fix = "choose another progress.topic"
	case errors.Is(err, sarama.ErrMessageSizeTooLarge), errors.Is(err, sarama.ErrMessageSetSizeTooLarge):
		fix = "raise the topic's max.message.bytes and segment.bytes to at least 1 MiB"
	case errors.Is(err, sarama.ErrInvalidTimestamp):
		fix = "check this host's clock, or set the topic's message.timestamp.type to LogAppendTime"
	case connection.Throttled(err):
		fix = "the cluster throttles: raise its quota or throughput units"
	default:
		fix = "check that the brokers are reachable, and that the topic's partitions have a leader and enough in-sync replicas"
	}
	return fmt.Errorf("%w; %s", err, fix)
}

// Refused reports whether an error is permanent, such as a missing ACL or topic, rather than an outage.
func Refused(err error) bool {
	for _, refusal := range []error{
		connection.ErrForbidden, connection.ErrUnknownTopic, sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrInvalidTopic, sarama.ErrInvalidConfig, sarama.ErrInvalidRequest, sarama.ErrUnsupportedVersion,
		sarama.ErrInvalidPartitions, sarama.ErrInvalidRecord, sarama.ErrInvalidTimestamp, sarama.ErrMessageSizeTooLarge, sarama.ErrMessageSetSizeTooLarge,
	} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}

type metrics struct {
	recordsWritten, bytesWritten, recordsRead, bytesRead prometheus.Counter
	writeErrors, readErrors                              prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) metrics {
	const namespace = "delay_scheduler"
	f := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	}
	errs := f.NewCounterVec(prometheus.CounterOpts{
		Namespace: namespace, Name: "progress_errors_total", Help: "Reads and writes of the progress topic that failed.",
	}, []string{"operation"})
	return metrics{
		recordsWritten: counter("progress_written_records_total", "Records that were written to the progress topic."),
		bytesWritten:   counter("progress_written_bytes_total", "Bytes of the keys and values that were written to the progress topic."),
		recordsRead:    counter("progress_read_records_total", "Records that were read from the progress topic."),
		bytesRead:      counter("progress_read_bytes_total", "Bytes of the keys and values that were read from the progress topic."),
		writeErrors:    errs.WithLabelValues("write"), readErrors: errs.WithLabelValues("read"),
	}
}

func countError(c prometheus.Counter, err error) {
	if !errors.Is(err, context.Canceled) {
		c.Inc()
	}
}
