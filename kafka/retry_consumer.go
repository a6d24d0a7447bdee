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

	"delay-scheduler/kafka/internal/produce"
	"delay-scheduler/retry"
)

// Defaults of RetryConsumerOptions. Those of the scheduler are the same.
const (
	defaultSessionTimeout   = 10 * time.Second
	defaultRebalanceTimeout = time.Minute
	defaultRebalanceDrain   = 5 * time.Second
	// retryLease is for how much of the session timeout a partition is ours for certain.
	retryLease = 0.7
	// retryCloseTime is how long the end may take once the group has been left.
	retryCloseTime = 3 * time.Second
)

// RetryConsumerOptions say how a cluster is reached and how its records are handled. What
// is needed: Brokers, Group and Topics.
type RetryConsumerOptions struct {
	Options
	retry.ConsumerOptions

	// InstanceID makes the membership static: a process that comes back within the
	// session timeout gets its partitions back, and the others do not notice. Empty:
	// dynamic. No two processes may have the same.
	InstanceID string
	// SessionTimeout is how long the group waits for a process that is silent. Handlers
	// may take as long as they like: they have nothing to do with it. Zero: 10 s.
	SessionTimeout time.Duration
	// RebalanceDrain is how long a rebalance waits for handlers that are running. One that
	// takes longer goes on; if its partition goes to another process, the record is
	// handled there once more. Zero: 5 s.
	RebalanceDrain time.Duration
	// TransactionalID is for ExactlyOnce: an id of this process's own that stays the same
	// when it starts again. Empty: made of the group and InstanceID, or of chance.
	TransactionalID string
	// HangingAfter is how long an open transaction may block a partition before Stalled
	// reports it. Zero: DefaultHangingAfter.
	HangingAfter time.Duration
}

func (o RetryConsumerOptions) group() GroupOptions {
	reads := o.Reads()
	return GroupOptions{
		Options: o.Options, ID: o.Group, InstanceID: o.InstanceID,
		SessionTimeout:   cmp.Or(o.SessionTimeout, defaultSessionTimeout),
		RebalanceTimeout: defaultRebalanceTimeout,
		RebalanceDrain:   cmp.Or(o.RebalanceDrain, defaultRebalanceDrain),
		Match:            func(topic string) bool { return slices.Contains(reads, topic) },
	}
}

// RetryConsumer is a service's consumer: it gives every record of its topics to a
// handler, and what fails comes back later or ends as a dead letter. Package retry has
// the decisions, this one the brokers.
type RetryConsumer struct {
	opts       RetryConsumerOptions
	log        *zap.Logger
	engine     *retry.Consumer
	group      *Group
	reader     *retryLog
	producer   *Producer
	transactor *Transactor // nil unless ExactlyOnce
	topics     *retryTopics
}

// NewRetryConsumer makes a consumer that has no connection yet. Run does the rest, once.
// A nil registerer gives no metrics.
func NewRetryConsumer(o RetryConsumerOptions, h retry.Handler, log *zap.Logger, reg prometheus.Registerer) (*RetryConsumer, error) {
	if err := errors.Join(o.Validate(), o.forConnection().Validate()); err != nil {
		return nil, fmt.Errorf("make a consumer: %w", err)
	}
	o.ConsumerOptions = o.WithDefaults()
	o.ClientID = cmp.Or(o.ClientID, o.Group)
	c := &RetryConsumer{opts: o, log: log.Named("consumer"), topics: newRetryTopics(o, log)}
	// The metrics of what is below are those of the scheduler, whose panels would count
	// every service in.
	var err error
	if c.producer, err = NewProducer(ProducerOptions{Options: o.Options}, sendDone, log, nil); err != nil {
		return nil, err
	}
	if err = c.wire(h, log, reg); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *RetryConsumer) wire(h retry.Handler, log *zap.Logger, reg prometheus.Registerer) (err error) {
	o := c.opts
	fetcher, err := NewFetcher(FetchOptions{Options: o.Options, HangingAfter: o.HangingAfter}, log, nil)
	if err != nil {
		return err
	}
	c.reader = &retryLog{fetcher: fetcher}
	group := o.group()
	parts := retry.Parts{
		Log: c.reader, Outlet: retryOutlet{c.producer}, Boot: BootTime,
		Lease: time.Duration(retryLease * float64(min(group.SessionTimeout, group.RebalanceTimeout))),
	}
	if o.ExactlyOnce {
		c.transactor, err = NewTransactor(TransactorOptions{ProducerOptions: ProducerOptions{Options: o.Options}, ID: o.transactionalID()}, log, nil)
		if err != nil {
			return err
		}
		parts.Transactor = &retryTransactor{transactor: (*produce.Transactor)(c.transactor), group: o.Group, instance: o.InstanceID}
	}
	if c.engine, err = retry.NewConsumer(o.ConsumerOptions, parts, h, log, reg); err != nil {
		return err
	}
	c.group, err = NewGroup(group, retryHandler{c.engine}, log, nil)
	return err
}

// Run consumes until ctx ends, then finishes what is in the handlers within StopTimeout,
// commits and leaves the group. An error says that it had to end by itself.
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

// close ends whatever was begun. Everything that could be awaited has been.
func (c *RetryConsumer) close() {
	if c.engine != nil {
		c.engine.Close()
	}
	if c.reader != nil {
		c.reader.close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), retryCloseTime)
	defer cancel()
	err := c.producer.Close(ctx)
	if c.transactor != nil {
		err = errors.Join(err, c.transactor.Close(ctx))
	}
	if err != nil {
		c.log.Warn("failed records may have been handed over although they are not committed", zap.Error(err))
	}
	c.topics.close()
}

// Ready is nil while the process has its place in the group, and else says what is wrong.
func (c *RetryConsumer) Ready() error {
	switch s := c.group.Status(); {
	case s.Joined:
		return nil
	case s.LastError != "":
		return errors.New(s.LastError)
	}
	return errors.New("not in the group yet")
}

// Missing lists the topics that are not there and that the consumer reads or writes. It
// works without them: what would go there waits, and what would come from there cannot.
func (c *RetryConsumer) Missing() []string { return c.topics.missing() }

// Stalled lists the assigned partitions that cannot be read any further, for example behind a
// hanging transaction. Ready ignores them, because the other partitions are still handled.
func (c *RetryConsumer) Stalled() []retry.Stall { return c.engine.Stalled() }
