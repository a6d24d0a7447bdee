package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/retry"
)

// Defaults of RetryConsumerOptions. The scheduler has the same defaults.
const (
	defaultSessionTimeout   = 10 * time.Second
	defaultRebalanceTimeout = time.Minute
	defaultRebalanceDrain   = 5 * time.Second
	// retryLease is how long after a commit a member is sure to still own its partitions, as a fraction of the session timeout.
	retryLease = 0.7
	// retryCloseTime bounds closing the producers after leaving the group.
	retryCloseTime = 3 * time.Second
)

// RetryConsumerOptions configure a RetryConsumer. Brokers, Group and Topics are required.
type RetryConsumerOptions struct {
	Options
	retry.ConsumerOptions

	// InstanceID makes the membership static: a process that returns within the session timeout gets its partitions back without a
	// rebalance. It must be unique in the group.
	InstanceID string
	// SessionTimeout is how long the group waits for a heartbeat. It does not limit handlers. Default: 10 s.
	SessionTimeout time.Duration
	// RebalanceDrain is how long a rebalance waits for running handlers. A slower handler keeps running,
	// and a new owner of its partition handles the record again. Default: 5 s.
	RebalanceDrain time.Duration
	// TransactionalID is the transactional id that is used if ExactlyOnce is set. It must be unique to the process and stable
	// across restarts. Default: <group id>-<InstanceID>, or <group id>-<random text> if there is no InstanceID.
	TransactionalID string
	// HangingAfter is how long an open transaction may block a partition before Stalled reports it. Default: 30 s.
	HangingAfter time.Duration
}

func (o RetryConsumerOptions) forGroup(cluster connection.Options) group.Options {
	reads := o.Reads()
	return group.Options{
		Options: cluster, ID: o.Group, InstanceID: o.InstanceID,
		SessionTimeout:   cmp.Or(o.SessionTimeout, defaultSessionTimeout),
		RebalanceTimeout: defaultRebalanceTimeout,
		RebalanceDrain:   cmp.Or(o.RebalanceDrain, defaultRebalanceDrain),
		Match:            func(topic string) bool { return slices.Contains(reads, topic) },
		Topics:           reads,
	}
}

// RetryConsumer passes each record to a handler and sends failures to a retry or dead-letter topic. It
// connects retry.Consumer to Kafka.
type RetryConsumer struct {
	opts       RetryConsumerOptions
	log        *zap.Logger
	engine     *retry.Consumer
	group      *group.Group
	fetcher    *fetch.Fetcher
	producer   *produce.Producer
	transactor *produce.Transactor // nil unless ExactlyOnce
	topics     *retryTopics
}

// NewRetryConsumer returns a consumer that is not connected yet. Call Run once. A nil registerer disables metrics.
// A nil logger sends warnings and errors to slog.Default; zap.NewNop silences them.
func NewRetryConsumer(o RetryConsumerOptions, h retry.Handler, log *zap.Logger, reg prometheus.Registerer) (*RetryConsumer, error) {
	if err := errors.Join(o.Validate(), o.forConnection().Validate()); err != nil {
		return nil, fmt.Errorf("create consumer: %w", err)
	}
	log = orSlog(log)
	o.ConsumerOptions = o.WithDefaults()
	o.ClientID = cmp.Or(o.ClientID, o.Group)
	cluster := o.forConnection().WithClient()
	c := &RetryConsumer{opts: o, log: log.Named("consumer"), topics: newRetryTopics(o, cluster, log)}
	// Pass no Prometheus registerer to the Kafka clients, or this service's metrics would show up on the scheduler's dashboards.
	var err error
	if c.producer, err = produce.New(produce.Options{Options: cluster}, sendDone, log, nil); err != nil {
		return nil, err
	}
	err = c.wire(cluster, h, log, reg)
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *RetryConsumer) wire(cluster connection.Options, h retry.Handler, log *zap.Logger, reg prometheus.Registerer) (err error) {
	o := c.opts
	c.fetcher, err = fetch.New(fetch.Options{Options: cluster, HangingAfter: o.HangingAfter}, log, nil)
	if err != nil {
		return err
	}
	member := o.forGroup(cluster)
	parts := retry.Parts{
		Log: c.fetcher, Outlet: retryOutlet{c.producer}, Boot: boottime.Now,
		Lease: time.Duration(retryLease * float64(min(member.SessionTimeout, member.RebalanceTimeout))),
	}
	if o.ExactlyOnce {
		c.transactor, err = produce.NewTransactor(produce.TransactorOptions{Options: produce.Options{Options: cluster}, ID: o.transactionalID()}, log, nil)
		if err != nil {
			return err
		}
		parts.Transactor = &retryTransactor{transactor: c.transactor, group: o.Group, instance: o.InstanceID}
	}
	if c.engine, err = retry.NewConsumer(o.ConsumerOptions, parts, h, log, reg); err != nil {
		return err
	}
	c.group, err = group.New(member, c.engine, log, nil)
	return err
}

// Run consumes until ctx ends or a fatal error occurs.
// It then waits up to StopTimeout for running handlers, commits its offsets, and leaves the group.
func (c *RetryConsumer) Run(ctx context.Context) error {
	defer c.close()
	member, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	left := make(chan error, 1)
	go func() { left <- c.group.Run(member) }()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		c.topics.watch(member)
	}()
	var err error
	ended := false
	select {
	case <-ctx.Done():
	case err = <-c.engine.Failed():
	case err = <-left:
		ended = true
		c.engine.Revoke()
	}
	c.log.Info("stopping", zap.Error(err))
	drain, cancel := context.WithTimeout(member, c.opts.StopTimeout)
	defer cancel()
	c.engine.Drain(drain)
	leave()
	if !ended {
		err = errors.Join(err, <-left)
	}
	<-watched
	return err
}

// close releases the consumer's clients. It also works on a partly constructed consumer.
func (c *RetryConsumer) close() {
	if c.engine != nil {
		c.engine.Close()
	}
	if c.fetcher != nil {
		c.fetcher.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), retryCloseTime)
	defer cancel()
	err := c.producer.Close(ctx)
	if c.transactor != nil {
		err = errors.Join(err, c.transactor.Close(ctx))
	}
	if err != nil {
		c.log.Warn("retries or dead letters may have been written for uncommitted offsets and may be repeated", zap.Error(err))
	}
	c.topics.close()
}

// Ready returns nil while the consumer is in the group, and otherwise the reason.
func (c *RetryConsumer) Ready() error {
	switch s := c.group.Status(); {
	case s.Joined:
		return nil
	case s.LastError != "":
		return errors.New(s.LastError)
	}
	return errors.New("not in the group yet")
}

// Missing lists the input and output topics that do not exist. The consumer keeps running, and records
// for a missing topic wait.
func (c *RetryConsumer) Missing() []string { return c.topics.missing() }

// Stalled lists the assigned partitions that cannot be read any further, for example behind a
// hanging transaction. Ready ignores them, because the other partitions are still handled.
func (c *RetryConsumer) Stalled() []retry.Stall { return c.engine.Stalled() }
