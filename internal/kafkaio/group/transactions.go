package group

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// Transactions commits offsets in Kafka transactions. Under exactly-once delivery it replaces plain offset commits.
type Transactions interface {
	// Check verifies that the cluster accepts transactions. It runs before the first join, so that a process
	// that cannot commit takes no partitions.
	Check(ctx context.Context) error
	// Begin returns the session that runs a generation's transactions. It also tries to end transactions that a previous
	// process left open. It runs before the committed offsets are fetched, because that fetch waits for open transactions.
	Begin(ctx context.Context, m Membership) TransactionalSession
}

// TransactionalSession is a session that commits only in transactions.
type TransactionalSession interface {
	kafkaio.Session
	kafkaio.Transactor
	Overtaker
	// End ends the session. It returns once every Commit and Transact call has its result, and no further commit can be sent.
	End()
}

// Overtaker is a session whose commits can wait for long behind records, and that can give a sign of life meanwhile.
type Overtaker interface {
	// Overtake stores a partition's last commit again, before those that wait. It returns false, and drops the commit, if no
	// records are being written, or if a newer commit was sent to the broker and its Done has not returned.
	// It calls Done on another goroutine.
	Overtake(kafkaio.Commit) bool
}

// Membership is what a TransactionalSession needs to know about this member and its current group generation.
type Membership struct {
	*Session
	Group        string
	Instance     string        // the configured group.instance.id; "" if there is none or it was chosen automatically
	Budget       time.Duration // how long a commit is retried
	FastFailover bool
	group        *Group
	end          context.CancelCauseFunc
}

// Lose gives up the current generation: its session can no longer commit, and the member rejoins the group unless it is already
// rejoining.
func (m Membership) Lose(cause error) {
	m.lost.Store(true)
	m.end(cause)
}

// MarkFenced records that the generation can commit no more. The member joins again at the next heartbeat, or soon after if that
// does not get the same error.
func (m Membership) MarkFenced(cause error) { m.markRejected(cause) }

// Deleted reports whether two brokers confirm that a topic was deleted or recreated.
func (m Membership) Deleted(topic string, id offset.TopicID) bool {
	return newDeletionCheck(m.committer).confirmed(topic, id)
}

// ObserveCommit counts a transaction's offset commit in the group's commit metrics.
func (m Membership) ObserveCommit(took time.Duration) {
	m.group.metrics.commitRequests.Inc()
	m.group.metrics.commitSeconds.Observe(took.Seconds())
}

// Members returns the group's member ids, ordered by instance id and then by member id. A static
// member therefore keeps its position when it restarts.
func (m Membership) Members(ctx context.Context) ([]string, error) {
	described, err := m.group.view.describe(ctx)
	if err != nil {
		return nil, err
	}
	instance := func(d *sarama.GroupMemberDescription) string {
		if d.GroupInstanceId == nil {
			return ""
		}
		return *d.GroupInstanceId
	}
	ids := slices.SortedFunc(maps.Keys(described.Members), func(a, b string) int {
		return cmp.Or(cmp.Compare(instance(described.Members[a]), instance(described.Members[b])), cmp.Compare(a, b))
	})
	return ids, nil
}

// awaitTransactions waits until the cluster accepts transactions, if exactly-once is on. It returns false if
// ctx ends first.
func (g *Group) awaitTransactions(ctx context.Context) bool {
	if g.opts.ExactlyOnce == nil {
		return true
	}
	for {
		err := g.opts.ExactlyOnce.Check(ctx)
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		g.reportJoinError(err)
		wait.Sleep(ctx, maxRejoinBackoff)
	}
}

// beginTransactions returns the session to give to the handler: a transactional one under exactly-once, or else the plain session s.
// The caller holds handlerMu.
func (g *Group) beginTransactions(ctx context.Context, s *Session) kafkaio.Session {
	if g.opts.ExactlyOnce == nil {
		return s
	}
	g.transacting = g.opts.ExactlyOnce.Begin(ctx, Membership{
		Session: s, Group: g.opts.ID, Instance: g.opts.InstanceID, Budget: g.opts.commitBudget(), group: g, end: g.consumeEnd,
		FastFailover: g.opts.FastFailover,
	})
	return g.transacting
}

// endTransactions ends the transactional session, if there is one. Call it before leaving the group and before fetching offsets.
// Otherwise the old session might still commit: a rejoin can keep the generation number, so the broker would not fence it.
// The caller holds handlerMu, unless the handler will never be called again.
func (g *Group) endTransactions() {
	if g.transacting != nil {
		g.transacting.End()
		g.transacting = nil
	}
}
