package kafka

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/exactlyonce"
	"delay-scheduler/internal/kafkaio/produce"
)

// ExactlyOnceOptions configure an ExactlyOnce.
type ExactlyOnceOptions struct {
	// ProducerOptions configure the writes. Their Linger field is ignored.
	ProducerOptions
	// IDPrefix begins every transactional id. All members of a group must use the same prefix, and no other
	// group may.
	IDPrefix string
	// Timeout is how long a transaction may stay open before the brokers abort it. Default: 30 s.
	Timeout time.Duration
	// Recycle, if set, receives the records of each Transact call once they are no longer used. See forward.Recycle.
	Recycle func([]delay.Outgoing)
}

// ExactlyOnce runs the Kafka transactions of one Group (see GroupOptions.ExactlyOnce).
// Under exactly-once delivery it also serves as the forward.Producer, and reports every record's outcome to the forward.Sink.
type ExactlyOnce exactlyonce.Producer

var _ forward.Producer = (*ExactlyOnce)(nil)

// NewExactlyOnce returns a transactional producer, even if the cluster is down. It registers the metrics of a
// Producer and a Transactor.
func NewExactlyOnce(o ExactlyOnceOptions, sink forward.Sink, log *zap.Logger, reg prometheus.Registerer) (*ExactlyOnce, error) {
	p, err := exactlyonce.New(produce.TransactorOptions{Options: o.forProducer(), ID: o.IDPrefix, Timeout: o.Timeout}, sink, o.Recycle, log, reg)
	return (*ExactlyOnce)(p), err
}

func (e *ExactlyOnce) producer() *exactlyonce.Producer { return (*exactlyonce.Producer)(e) }

// Produce tests whether a target accepts records, by writing them in a transaction that is always aborted.
// The forward.Sink first gets the errors of rejected records, and then forward.Aborted for the accepted ones.
func (e *ExactlyOnce) Produce(topic string, records []delay.Outgoing) {
	e.producer().Produce(topic, records)
}

// Resolve implements forward.Producer: it returns why a topic cannot be written, or nil.
// Partitions below min.insync.replicas count as leaderless.
func (e *ExactlyOnce) Resolve(ctx context.Context, topic string) *forward.Error {
	return e.producer().Client().Resolve(ctx, topic)
}

// ResolvePart implements forward.Producer: it returns why one partition cannot be written, or nil.
func (e *ExactlyOnce) ResolvePart(ctx context.Context, topic string, partition int32) *forward.Error {
	return e.producer().Client().ResolvePart(ctx, topic, partition)
}

// Troubles lists the brokers that are throttling this producer's requests because of a quota.
func (e *ExactlyOnce) Troubles() []forward.Trouble { return e.producer().Client().Troubles() }

// Throttled reports whether a quota is the only reason why records for a topic are unacknowledged.
func (e *ExactlyOnce) Throttled(topic string) bool { return e.producer().Client().Throttled(topic) }

// Err returns why no transaction can start, with advice on the fix. It is nil while any transactional id is
// usable.
func (e *ExactlyOnce) Err() error { return e.producer().Err() }

// Close releases the connections after Group.Run has returned. It is idempotent.
func (e *ExactlyOnce) Close() { e.producer().Close() }
