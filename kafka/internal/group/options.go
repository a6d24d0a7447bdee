package group

import (
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

const (
	// heartbeatEvery is how often the coordinator hears of us, and so within what time
	// we learn that the group re-forms.
	heartbeatEvery = time.Second
	// coordinatorRetries bounds how often in a row a heartbeat may fail, each time after
	// a look for the coordinator, before the session is given up. The broker ends it
	// sooner if it is to end; until then there is nothing to gain by giving it up.
	coordinatorRetries = 40
	// joinRetries bounds the tries of one attempt to join.
	joinRetries = 20
	// joinBackoff is the pause between them.
	joinBackoff = 250 * time.Millisecond
	// joinAllowance is what an answer to a join may take beyond the rebalance timeout.
	joinAllowance = 10 * time.Second
)

// Options mirrors kafka.GroupOptions, which documents the fields.
type Options struct {
	connection.Options
	ID               string
	InstanceID       string
	SessionTimeout   time.Duration
	RebalanceTimeout time.Duration
	RebalanceDrain   time.Duration
	Match            func(topic string) bool
	Announce         map[string]string
	FindOtherGroups  bool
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
		errs = append(errs, errors.New("no rule for source topics is given"))
	}
	if errors.Join(errs...) == nil {
		// The library knows which instance ids brokers take.
		if err := o.saramaConfig().Validate(); err != nil {
			errs = append(errs, fmt.Errorf("instance id %q: %w: check group.instance_id", o.InstanceID, err))
		}
	}
	return errors.Join(errs...)
}

// drainTime is how long Release may await what is in flight. The last commits come on
// top, and all of it never takes so long that the group takes us for dead.
func (o Options) drainTime() time.Duration { return min(o.RebalanceDrain, o.RebalanceTimeout/2) }

// commitBudget is how long a commit is tried. Leases are renewed by commits, and last by the
// shorter of the two timeouts.
func (o Options) commitBudget() time.Duration {
	return min(o.SessionTimeout, o.RebalanceTimeout) / 3
}

// commitTime is how long the committer may take for one commit, a look at what became
// of it included.
func (o Options) commitTime() time.Duration { return o.commitBudget() * 3 / 2 }

func (o Options) instance() *string {
	if o.InstanceID == "" {
		return nil
	}
	return &o.InstanceID
}

// saramaConfig is the configuration that the library's consumer group sees.
func (o Options) saramaConfig() *sarama.Config {
	c := o.Config("group")
	// A join is answered when the last member has joined.
	c.Net.ReadTimeout = o.RebalanceTimeout + joinAllowance

	g := &c.Consumer.Group
	g.Session.Timeout = o.SessionTimeout
	g.Heartbeat.Interval = min(heartbeatEvery, o.SessionTimeout/3)
	g.Rebalance.Timeout = o.RebalanceTimeout
	g.Rebalance.Retry.Max = joinRetries
	g.Rebalance.Retry.Backoff = joinBackoff
	g.Rebalance.GroupStrategies = []sarama.BalanceStrategy{sarama.NewBalanceStrategySticky()}
	g.InstanceId = o.InstanceID

	// The client answers for metadata itself (saramaClient), so the library's own checks
	// of it would see nothing new, and a deleted topic would be a rebalance.
	c.Metadata.RefreshFrequency = 0
	c.Metadata.Retry.Max = coordinatorRetries
	c.Metadata.Retry.Backoff = joinBackoff
	c.Metadata.Retry.BackoffFunc = nil

	// Claims are never consumed. Should one be, it moves no data.
	c.ChannelBufferSize = 0
	c.Consumer.Fetch.Default = 1
	c.Consumer.Fetch.MaxBytes = 1
	c.Consumer.MaxWaitTime = 100 * time.Millisecond
	c.Consumer.IsolationLevel = sarama.ReadUncommitted
	g.ResetInvalidOffsets = true
	c.Consumer.Return.Errors = true // read by Group.open
	return c
}
