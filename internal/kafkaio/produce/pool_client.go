package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// PoolClient creates Pools and holds the state that outlives them: metrics, throttling and failing
// partitions.
type PoolClient struct {
	opts        TransactorOptions // opts.ID is the prefix of all transactional ids
	log         *zap.Logger
	metrics     *metrics
	txnMetrics  *txnMetrics
	blocked     prometheus.Gauge
	throttling  *connection.Throttling
	writability *writability
	metadata    *metadataFetcher

	current atomic.Pointer[Pool] // the pool that is in use, or nil

	stop context.CancelFunc
	done chan struct{}
}

// NewPoolClient returns a client without waiting for a broker. o.ID is the prefix of all transactional ids.
func NewPoolClient(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*PoolClient, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("create the transactional producer: %w", err)
	}
	o.Options.Options = o.WithClient()
	c := &PoolClient{
		opts: o, log: log, metrics: newMetrics(reg), txnMetrics: newTxnMetrics(reg), done: make(chan struct{}),
		writability: &writability{suspects: make(map[connection.TopicPartition]suspect)},
		blocked: promauto.With(reg).NewGauge(prometheus.GaugeOpts{
			Name: "delay_scheduler_transactional_ids_blocked",
			Help: "Transactional ids of this process that cannot start a transaction.",
		}),
	}
	c.throttling = connection.NewThrottling(o.Config("produce").ClientID, "producer_byte_rate", c.metrics.throttled, log)
	c.metadata = newMetadataFetcher(o.Open(connection.Delivery), c.share)
	c.metadata.writability = c.writability
	var ctx context.Context
	ctx, c.stop = context.WithCancel(context.Background())
	go func() {
		defer close(c.done)
		c.metadata.run(ctx)
	}()
	return c, nil
}

// Use makes p the pool that Current returns, until p is closed.
func (c *PoolClient) Use(p *Pool) { c.current.Store(p) }

// Current returns the pool that is in use, or nil.
func (c *PoolClient) Current() *Pool { return c.current.Load() }

// share passes new metadata to the producers of the pool's first two transactional ids, which run nearly all transactions. It
// also connects them to the partition leaders, so that the next transaction need not wait for metadata or a connection.
func (c *PoolClient) share(v metadataUpdate) {
	p := c.Current()
	if p == nil {
		return
	}
	for _, s := range p.slots[:2] {
		l := s.producer.loop
		l.inbox.post(func(now time.Time) {
			l.topics.handleMetadata(v, now)
			for _, t := range v.topics {
				l.preconnect(t.name, now)
			}
		})
	}
}

// Resolve implements kafkaio.Producer: it returns why a topic cannot be written, or nil.
// Unlike Producer.Resolve, it does not clear the topic's earlier failure, because each transaction does that when it starts.
func (c *PoolClient) Resolve(ctx context.Context, topic string) *kafkaio.Error {
	view, err := c.metadata.await(ctx, topic)
	if err != nil {
		return lookupError(topic, err)
	}
	return view.writeError()
}

// ResolvePart implements kafkaio.Producer: it returns why one partition cannot be written, or nil.
func (c *PoolClient) ResolvePart(ctx context.Context, topic string, partition int32) *kafkaio.Error {
	view, err := c.metadata.await(ctx, topic)
	if err != nil {
		return lookupError(topic, err)
	}
	return view.partitionWriteError(partition)
}

// Troubles lists the brokers that are throttling the pool's producers because of a quota.
func (c *PoolClient) Troubles() []kafkaio.Trouble { return c.throttling.Troubles(time.Now()) }

// Throttled reports whether a topic's records wait only because of a quota.
func (c *PoolClient) Throttled(topic string) bool {
	p := c.Current()
	return p != nil && slices.ContainsFunc(p.slots, func(s *slot) bool { return s.producer.Throttled(topic) })
}

// Check tests whether the cluster accepts transactions, by sending InitProducerId for the transactional id with the given suffix.
// Several processes may run this check at the same time.
func (c *PoolClient) Check(ctx context.Context, suffix string) error {
	s := c.newSlot(suffix)
	defer s.close()
	return c.explain(s.renewIdentity(ctx))
}

// explain adds advice for the operator to an error from the transaction coordinator.
func (c *PoolClient) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, connection.ErrLogin), errors.Is(err, errTooSlow):
		return err
	case errors.Is(err, sarama.ErrTransactionalIDAuthorizationFailed):
		return fmt.Errorf("not authorized to use transactions: grant Write and Describe on the transactional ids with the prefix %q (see scheduler topics acls): %w", c.opts.ID, err)
	case errors.Is(err, sarama.ErrInvalidTransactionTimeout):
		return fmt.Errorf("the transaction timeout of %v is above the brokers' transaction.max.timeout.ms: lower transaction.timeout: %w", c.opts.Timeout, err)
	case errors.Is(err, sarama.ErrUnsupportedVersion), errors.Is(err, sarama.ErrInvalidRequest):
		return fmt.Errorf("the brokers do not support the transactions that exactly-once needs: use Apache Kafka 2.8 or later, or set delivery to at-least-once: %w", err)
	case errors.Is(err, sarama.ErrConcurrentTransactions):
		return fmt.Errorf("the previous transaction cannot end: restore the partitions that have no leader or too few in-sync replicas: %w", err)
	case errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable):
		return err // renewIdentity has added the advice.
	case isRetriable(err):
		return fmt.Errorf("no answer from a transaction coordinator: check that the brokers are reachable and support transactions: %w", err)
	}
	return err
}

// Close stops the client. All its pools must be closed first.
func (c *PoolClient) Close() {
	c.stop()
	<-c.done
	c.metadata.handle.Close()
}
