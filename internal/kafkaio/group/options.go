package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
)

const (
	// heartbeatEvery is the heartbeat interval. It also bounds how late a rebalance is noticed.
	heartbeatEvery = time.Second
	// heartbeatFast replaces it with fast failover, where every member must learn of an eviction soon.
	heartbeatFast = 200 * time.Millisecond
	// coordinatorRetries limits consecutive heartbeat failures. It is high, because the member keeps its partitions until the
	// broker expires its session, so giving up earlier gains nothing.
	coordinatorRetries = 40
	joinRetries        = 20
	joinBackoff        = 250 * time.Millisecond
	// joinAllowance is how long a JoinGroup may take beyond the rebalance timeout.
	joinAllowance = 10 * time.Second
)

// Options mirrors kafka.GroupOptions, which documents the fields.
type Options struct {
	connection.Options
	ID               string
	InstanceID       string
	DeriveInstanceID bool
	SessionTimeout   time.Duration
	RebalanceTimeout time.Duration
	RebalanceDrain   time.Duration
	Match            func(topic string) bool
	Topics           []string
	Listed           func(topics map[string]offset.TopicID)
	Announce         map[string]string
	Announcer        func(context.Context, bool) (map[string]string, <-chan struct{})
	Joining          func(member string)
	Joined           func()
	OmitKeptFor      bool
	FindOtherGroups  bool
	FindCheckpoints  func(context.Context, []scheduler.Claim)
	ExactlyOnce      Transactions
	Variant          func(metadata string, n int) string
	FastFailover     bool
}

func (o Options) validate() error {
	errs := []error{o.Validate()}
	if o.ID == "" {
		errs = append(errs, errors.New("no group id is given: set group.id"))
	}
	if o.SessionTimeout < time.Second {
		errs = append(errs, fmt.Errorf("session timeout %v is below 1s: check group.session_timeout", o.SessionTimeout))
	}
	if o.RebalanceTimeout <= o.RebalanceDrain {
		errs = append(errs, fmt.Errorf("rebalance timeout %v is not above the drain of %v: check group.rebalance_timeout and group.rebalance_drain", o.RebalanceTimeout, o.RebalanceDrain))
	}
	if o.RebalanceDrain < 0 {
		errs = append(errs, fmt.Errorf("rebalance drain %v is negative: check group.rebalance_drain", o.RebalanceDrain))
	}
	if o.Match == nil {
		errs = append(errs, errors.New("no topic filter is given: set GroupOptions.Match"))
	}
	if o.FastFailover && o.Variant == nil {
		errs = append(errs, errors.New("fast failover needs commits that can differ: set GroupOptions.Variant"))
	}
	if errors.Join(errs...) == nil {
		// sarama validates the instance id.
		if err := o.saramaConfig().Validate(); err != nil {
			errs = append(errs, fmt.Errorf("instance id %q: %w: check group.instance_id", o.InstanceID, err))
		}
	}
	return errors.Join(errs...)
}

// drainTime returns how long the scheduler may take to finish its records in flight when it gives up its partitions.
// It is at most half the rebalance timeout, which leaves time for the final commits.
func (o Options) drainTime() time.Duration { return min(o.RebalanceDrain, o.RebalanceTimeout/2) }

// commitBudget returns how long a commit is retried: a third of the session or rebalance timeout, whichever is shorter.
// A partition must stop sending if no commit succeeds for most of that timeout, so the retries have to end well before.
func (o Options) commitBudget() time.Duration {
	return min(o.SessionTimeout, o.RebalanceTimeout) / 3
}

// commitTime returns the longest that a commit can take: its retries, plus the OffsetFetch that checks whether it was stored
// after all.
func (o Options) commitTime() time.Duration { return o.commitBudget() * 3 / 2 }

func (o Options) instance() *string {
	if o.InstanceID == "" {
		return nil
	}
	return &o.InstanceID
}

func (o Options) saramaConfig() *sarama.Config {
	c := o.Config("group")
	// The read timeout must outlast a rebalance, because JoinGroup is answered only when the last member has joined.
	c.Net.ReadTimeout = o.RebalanceTimeout + joinAllowance

	g := &c.Consumer.Group
	g.Session.Timeout = o.SessionTimeout
	g.Heartbeat.Interval = min(heartbeatEvery, o.SessionTimeout/3)
	if o.FastFailover {
		g.Heartbeat.Interval = heartbeatFast
	}
	g.Rebalance.Timeout = o.RebalanceTimeout
	g.Rebalance.Retry.Max = joinRetries
	g.Rebalance.Retry.Backoff = joinBackoff
	g.Rebalance.GroupStrategies = []sarama.BalanceStrategy{sarama.NewBalanceStrategySticky()}
	g.InstanceId = o.InstanceID

	// Disable sarama's periodic check for changed topics.
	// It would see only our cached metadata, and would rebalance for a deleted topic.
	c.Metadata.RefreshFrequency = 0
	c.Metadata.Retry.Max = coordinatorRetries
	c.Metadata.Retry.Backoff = joinBackoff
	c.Metadata.Retry.BackoffFunc = nil

	// sarama is never given partitions to consume. If it were, these settings would keep it from fetching data.
	c.ChannelBufferSize = 0
	c.Consumer.Fetch.Default = 1
	c.Consumer.Fetch.MaxBytes = 1
	c.Consumer.MaxWaitTime = 100 * time.Millisecond
	c.Consumer.IsolationLevel = sarama.ReadUncommitted
	g.ResetInvalidOffsets = true
	c.Consumer.Return.Errors = true // Group.open logs these errors.
	return c
}
