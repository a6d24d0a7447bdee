package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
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

// Options configure a Group.
type Options struct {
	connection.Options
	// ID is the group id.
	ID string
	// InstanceID makes the membership static: a process that returns within the session timeout
	// gets its partitions back without a rebalance. It must be unique in the group.
	InstanceID string
	// DeriveInstanceID makes a member without an InstanceID choose one itself. The id survives restarts on this host, and no other
	// running process has it. The member still leaves the group when it stops, and joins without an id if none can be chosen.
	DeriveInstanceID bool
	// SessionTimeout is how long the group waits for a member's heartbeat.
	SessionTimeout time.Duration
	// RebalanceTimeout is how long the group waits for its members to rejoin.
	RebalanceTimeout time.Duration
	// RebalanceDrain is how long this member delays a rebalance for records in flight.
	RebalanceDrain time.Duration
	// Match selects the topics to subscribe to. It must be false for dead-letter topics.
	Match func(topic string) bool
	// Topics, if set, are the only topics that Match can select. The member then never lists all topics of the cluster.
	Topics []string
	// DivideTopics makes this member, as the group leader, even out each topic's partitions, and not only the members' totals.
	DivideTopics bool
	// Listed, if set, is called with the topics that Match selects, after each successful listing. It must not block.
	Listed func(topics map[string]offset.TopicID)
	// Announce holds key-value pairs that the member publishes to the group with every join. Read them with Admin.DescribeGroup.
	Announce map[string]string
	// AnnounceTopics, if set, is called before every join for more pairs. It must not block. Closing the channel that it returns
	// makes the member join again.
	AnnounceTopics func() (pairs map[string]string, changed <-chan struct{})
	// MayCreate, if set, is called before the first join if the group has neither members nor commits. The member stays out,
	// and asks again, while it returns an error. It may block until ctx ends.
	MayCreate func(ctx context.Context) error
	// BeforeJoin, if set, is called before every join, and may block until ctx ends. newGroup is true in the first call if the
	// group has neither members nor commits.
	BeforeJoin func(ctx context.Context, newGroup bool)
	// Joining, if set, is called with the member id before each assignment. It must not block.
	Joining func(member string)
	// Joined, if set, is called each time the member has joined a new generation of the group. It must not block.
	Joined func()
	// OmitKeptFor leaves Claim.KeptFor at 0, so that no assignment waits for the brokers' settings.
	OmitKeptFor bool
	// ExactlyOnce, if set, makes every offset commit a transaction. The Group's sessions then implement kafkaio.Transactor.
	ExactlyOnce Transactions
	// Variant, if set, lets the members see from each other's commits that they are alive. A member then keeps its partitions while
	// a rebalance waits for a dead peer. Variant returns the n-th spelling of commit metadata, for n from 0 to 4, and is given any
	// of them. All must mean the same, and the handler must write variant 0. See offset.Variant and LimitVariants.
	Variant func(metadata string, n int) string
	// FastFailover makes the members evict one that has not committed for EvictedAfter, unless it has an InstanceID. It needs
	// Variant. Unless the handler uses transactions, it must stop sending before then: see scheduler.Options.EvictedAfter.
	FastFailover bool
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
		errs = append(errs, errors.New("no topic filter is given: set Options.Match"))
	}
	if o.FastFailover && o.Variant == nil {
		errs = append(errs, errors.New("fast failover needs commits that can differ: set Options.Variant"))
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

// LimitVariants returns a function for Options.Variant that keeps to variant 0 where another would exceed limit characters.
func LimitVariants(variant func(metadata string, n int) string, limit int) func(metadata string, n int) string {
	return func(metadata string, n int) string {
		if varied := variant(metadata, n); len(varied) <= limit {
			return varied
		}
		return variant(metadata, 0)
	}
}
