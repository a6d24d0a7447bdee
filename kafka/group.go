package kafka

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/exactlyonce"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
)

// ErrFencedInstance ends Group.Run when another process joins with the same instance id.
var ErrFencedInstance = group.ErrFencedInstance

// GroupOptions configure a Group.
type GroupOptions struct {
	Options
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
	// Listed, if set, is called with the topics that Match selects, after each successful listing. It must not block.
	Listed func(topics map[string]offset.TopicID)
	// Announce holds key-value pairs that the member publishes to the group with every join. Read them with Admin.DescribeGroup.
	Announce map[string]string
	// Announcer, if set, replaces Announce: it is called before every join for the key-value pairs to publish to the group.
	// It may block until ctx ends. Closing the channel that it returns makes the member join again.
	// newGroup is true in the first call if the group has neither members nor commits.
	Announcer func(ctx context.Context, newGroup bool) (pairs map[string]string, changed <-chan struct{})
	// Joining, if set, is called with the member id before each assignment. It must not block.
	Joining func(member string)
	// Joined, if set, is called each time the member has joined a new generation of the group. It must not block.
	Joined func()
	// OmitKeptFor leaves Claim.KeptFor at 0, so that no assignment waits for the brokers' settings.
	OmitKeptFor bool
	// FindOtherGroups makes the member check whether another scheduler group has read an assigned partition.
	// Claim.Traces has those groups' commits. If the partition has no commit, Claim.OtherGroup names one of them.
	// All partitions wait for it, which scheduler.Options.Lookups avoids.
	FindOtherGroups bool
	// FindCheckpoints, if set, is called before each assignment to add what the progress topic knows to each Claim.Traces. All
	// partitions wait for it.
	FindCheckpoints func(ctx context.Context, claims []scheduler.Claim)
	// ExactlyOnce, if set, makes every offset commit a transaction. The Group's sessions then implement scheduler.Transactor.
	ExactlyOnce *ExactlyOnce
	// Variant, if set, lets the members see from each other's commits that they are alive. A member then keeps its partitions while
	// a rebalance waits for a dead peer. Variant returns the n-th spelling of commit metadata, for n from 0 to 4, and is given any
	// of them. All must mean the same, and the handler must write variant 0. See offset.Variant and LimitVariants.
	Variant func(metadata string, n int) string
	// FastFailover makes the members evict one that has not committed for EvictedAfter, unless it has an InstanceID. It needs
	// Variant. Unless the handler uses transactions, it must stop sending before then: see scheduler.Options.EvictedAfter.
	FastFailover bool
}

// EvictedAfter is how long a member with GroupOptions.FastFailover may go without a commit.
const EvictedAfter = group.EvictedAfter

// LimitVariants returns a function for GroupOptions.Variant that keeps to variant 0 where another would exceed limit characters.
func LimitVariants(variant func(metadata string, n int) string, limit int) func(metadata string, n int) string {
	return func(metadata string, n int) string {
		if varied := variant(metadata, n); len(varied) <= limit {
			return varied
		}
		return variant(metadata, 0)
	}
}

func (o GroupOptions) forGroup() group.Options {
	options := group.Options{
		Options: o.forConnection(), ID: o.ID, InstanceID: o.InstanceID, DeriveInstanceID: o.DeriveInstanceID,
		SessionTimeout: o.SessionTimeout, RebalanceTimeout: o.RebalanceTimeout, RebalanceDrain: o.RebalanceDrain,
		Match: o.Match, Topics: o.Topics, Listed: o.Listed,
		Announce: o.Announce, Announcer: o.Announcer, Joining: o.Joining, Joined: o.Joined, FindOtherGroups: o.FindOtherGroups,
		FindCheckpoints: o.FindCheckpoints, OmitKeptFor: o.OmitKeptFor, Variant: o.Variant, FastFailover: o.FastFailover,
	}
	if o.ExactlyOnce != nil {
		options.ExactlyOnce = (*exactlyonce.Producer)(o.ExactlyOnce)
	}
	return options
}

// Status is the state of a group membership.
type Status struct {
	Joined     bool // the member is in a generation, and the coordinator responds
	Member     string
	Generation int32
	Since      time.Time // when Joined or Generation changed
	LastError  string    // the current failure, if any
	Claims     int       // number of assigned partitions
	Idle       bool      // the member stays out of the group because no topic matches
}

// Group is a consumer group membership; it reads no records. When a generation begins, it calls Quiesce and then
// Assign on its scheduler.Handler. When the generation ends, it calls Release. The calls are never concurrent.
type Group group.Group

// NewGroup returns a group member that is not connected yet. Call Run once.
func NewGroup(o GroupOptions, h scheduler.Handler, log *zap.Logger, reg prometheus.Registerer) (*Group, error) {
	g, err := group.New(o.forGroup(), h, log, reg)
	return (*Group)(g), err
}

// Run stays in the group until ctx ends or an error occurs that rejoining cannot fix. Even if the brokers
// hang, it returns about a second after the handler's Release.
func (g *Group) Run(ctx context.Context) error { return (*group.Group)(g).Run(ctx) }

// Status returns the current state of the membership.
func (g *Group) Status() Status { return Status((*group.Group)(g).Status()) }
