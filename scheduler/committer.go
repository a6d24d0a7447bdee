package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

const (
	leaseShare         = 0.7 // the lease as a fraction of the group timeout
	renewalsPerTimeout = 3
	// repeatEvery is how often an idle partition repeats its own commit. That keeps its offset from expiring, and detects
	// a topic that was deleted and recreated between two fetches.
	repeatEvery   = time.Minute
	commitBackoff = 500 * time.Millisecond
	jumpGrace     = 2 * time.Second // how long after a clock jump an expired lease is not yet reported
)

type commitMode uint8

const (
	commitNever    commitMode = iota
	commitIdle                // commit only to renew the lease, and only if no other partition's commit renews it
	commitPeriodic            // commit after the commit interval
	commitEager               // commit at once
	commitFinal               // commit at once, for the last time before a rebalance or stop; no lease renewals follow
)

// committer sends a partition's commits and keeps its lease, the time during which it may send. Times are on the boot clock.
//
// The lease is needed because Kafka does not stop a partition's former owner from producing. The lease begins when the last
// accepted commit was sent, and ends before the group could reassign the partition. Any partition's commit renews an idle
// partition's lease.
type committer struct {
	*scope

	interval, groupTimeout time.Duration
	upgraded               func() (all, known bool)
	transactional          bool

	session  Session
	fenced   bool          // the consumer group session has ended, so no more commits can succeed
	inDoubt  bool          // a transaction's outcome is unknown, so it is unknown which records are pending
	renewed  time.Duration // when the lease began
	lease    time.Duration
	onLease  func(until time.Duration)
	jumps    int // clock jumps seen so far
	jumpedAt time.Duration

	dirty          bool // there is progress since the last commit was sent
	read           bool // records were read since the last commit; losing that progress only means reading them again
	urgent         bool // a client waits for the next commit to learn the outcome of its cancel or reschedule
	inFlight       bool // a commit is unanswered; only one is sent at a time
	postponed      bool // the next commit waits for a write to the progress topic
	sent, accepted sentCommit
	stored         atomic.Pointer[sentCommit] // accepted, for other goroutines
	results        chan commitResult
	wakeAt         time.Duration
	failures       int // consecutive failed commits
	retryAt        time.Duration
	lastErr        error

	limit   int   // maximum metadata length
	dropped int64 // completions that did not fit into the last commit
	crowded bool  // more targets are behind than the commit can track separately
}

// sentCommit is a commit that this process has sent. A nonce in its metadata distinguishes it from other members' commits.
type sentCommit struct {
	offset   int64
	metadata string
	epoch    offset.Epoch
	records  int // number of records in the commit's transaction
	at       time.Duration
	session  Session // nil: there is no commit
}

func (c sentCommit) is(claim Claim) bool {
	return c.session != nil && c.offset == claim.Committed && c.metadata == claim.Metadata
}

type commitResult struct {
	commit sentCommit
	err    error
}

func newCommitter(sc *scope, o Options, onLease func(time.Duration)) *committer {
	_, _, jumps := sc.clock.read()
	return &committer{
		scope: sc, interval: o.CommitInterval, groupTimeout: o.groupTimeout(), onLease: onLease, upgraded: o.Upgraded,
		transactional: o.TransactionInterval > 0,
		jumps:         jumps, results: make(chan commitResult, 1), limit: o.MetadataLimit,
	}
}

// begin starts committing under a new group generation. The assignment itself grants the first lease.
func (c *committer) begin(s Session, boot time.Duration) {
	c.session, c.fenced, c.failures, c.dirty = s, false, 0, true
	c.renewLease(boot)
}

func (c *committer) renewLease(from time.Duration) {
	c.renewed, c.lease = from, from+time.Duration(leaseShare*float64(c.groupTimeout))
	c.onLease(c.lease)
}

// shareLease renews this partition's lease from another partition's accepted commit.
func (c *committer) shareLease(s Session, sentAt time.Duration) {
	if s == c.session && sentAt > max(c.renewed, c.jumpedAt) {
		c.renewLease(sentAt)
	}
}

func (c *committer) repeatAt() time.Duration { return c.sent.at + repeatEvery }

func (c *committer) leased(boot time.Duration) bool { return boot < c.lease }

// observeJumps ends the lease after a clock jump, until the next commit is accepted. The jump may mean that the
// virtual machine was paused, and the group may have reassigned the partition during that pause.
func (c *committer) observeJumps(jumps int, boot time.Duration) {
	if jumps != c.jumps {
		c.jumps, c.jumpedAt, c.lease = jumps, boot, boot
		c.onLease(boot)
	}
}

func (c *committer) markDirty() { c.dirty = true }

func (c *committer) markRead() { c.read = true }

func (c *committer) markUrgent() { c.dirty, c.urgent = true, true }

// settled reports whether all completed records are committed and no commit is in flight. Unlike saved, it is true even if records
// were read since the last commit.
func (c *committer) settled() bool { return !c.dirty && !c.inFlight }

// saved reports whether all completions and the reading position are committed, under the current group generation.
func (c *committer) saved() bool { return c.settled() && !c.read && c.accepted.session == c.session }

// transacting reports whether records wait for the outcome of their transaction.
func (c *committer) transacting() bool { return c.inFlight && c.sent.records > 0 }

func (c *committer) hasPrevious() bool { return c.accepted.session != nil || c.claim.Committed >= 0 }

func (c *committer) previous() sentCommit {
	if c.accepted.session != nil {
		return c.accepted
	}
	return sentCommit{offset: max(c.claim.Committed, 0), metadata: c.claim.Metadata, epoch: c.claim.Epoch}
}

// owns reports whether a partition's in-memory state is still valid when the partition is assigned to this process again. It is
// valid if no other member has committed meanwhile and no transaction's outcome is unknown.
func (c *committer) owns(claim Claim) bool {
	if c.inDoubt || c.transacting() {
		return false
	}
	unchanged := c.accepted.session == nil && claim.Committed == c.claim.Committed && claim.Metadata == c.claim.Metadata
	return unchanged || c.accepted.is(claim) || c.sent.is(claim)
}

// due reports whether to commit now. If not, it sets c.wakeAt to the time of the next commit. batchAt is when the next exactly-once
// transaction should begin.
func (c *committer) due(mode commitMode, batchAt, boot time.Duration) bool {
	c.wakeAt = never
	if mode == commitNever || c.inFlight || c.fenced || mode == commitFinal && c.saved() {
		return false
	}
	at := c.sent.at + c.groupTimeout/renewalsPerTimeout
	switch {
	case c.postponed:
		at, batchAt = c.renewAt(), never
	case c.sent.at < c.jumpedAt, c.dirty && (c.urgent || mode != commitPeriodic), mode == commitFinal:
		at = boot
	case mode == commitIdle:
		at = min(c.repeatAt(), c.renewed+c.groupTimeout/renewalsPerTimeout)
	case c.dirty, c.read, c.clock.unconfirmed(): // After a clock jump, commit to get a broker timestamp to compare with.
		at = c.sent.at + c.interval
	}
	if at = min(at, batchAt); c.failures > 0 {
		at = max(at, c.retryAt)
	}
	if boot < at {
		c.wakeAt = at
	}
	return boot >= at
}

// format returns the newest commit metadata format that all group members can read. A member that cannot read a commit would send
// records again, even those held for an operator. While the members' releases are unknown, the last format is kept. limited is
// true under exactly-once, or once a target was paused or rate-limited.
func (c *committer) format(limited bool) offset.Format {
	all, known := true, true
	if c.upgraded != nil {
		all, known = c.upgraded()
	}
	if !known {
		all = offset.Version(cmp.Or(c.sent.metadata, c.claim.Metadata)) >= 2
	}
	switch {
	case !all:
		return offset.DS1
	case limited: // Use this format only when it is needed, because it prevents a rollback to an older release.
		return offset.DS2AllLanes
	}
	return offset.DS2
}

// commit sends a commit. Under exactly-once, records go in the same transaction. The result arrives on c.results and must be passed
// to finish.
func (c *committer) commit(enc offset.Encoded, epoch offset.Epoch, records []delay.Outgoing, boot time.Duration) {
	c.metrics.dropped.Add(float64(max(enc.Dropped-c.dropped, 0)))
	c.dropped, c.crowded = enc.Dropped, enc.Crowded
	c.send(sentCommit{offset: enc.Offset, metadata: enc.Metadata, epoch: epoch}, records, boot)
}

// postpone delays a commit that cannot be encoded yet. Meanwhile the previous commit is repeated, to renew the lease.
func (c *committer) postpone(boot time.Duration) {
	if boot >= c.renewAt() {
		c.repeat(boot)
	}
	c.dirty, c.postponed = true, true
}

func (c *committer) resume() { c.postponed = false }

// renewAt returns the boot time at which a commit must be sent to renew the lease.
func (c *committer) renewAt() time.Duration {
	if c.sent.at < c.jumpedAt || c.failures > 0 {
		return 0
	}
	return max(c.sent.at, c.renewed) + c.groupTimeout/renewalsPerTimeout
}

func (c *committer) repeat(boot time.Duration) { c.send(c.previous(), nil, boot) }

var errNoTransactions = fmt.Errorf("%w: exactly-once needs a Session that implements scheduler.Transactor", ErrUnavailable)

// lacksTransactor reports whether delivery is exactly-once but the session has no transactions, so that every commit fails.
func (c *committer) lacksTransactor() bool {
	_, ok := c.session.(Transactor)
	return c.transactional && !ok
}

func (c *committer) send(sent sentCommit, records []delay.Outgoing, boot time.Duration) {
	sent.records, sent.at, sent.session = len(records), boot, c.session
	c.sent, c.dirty, c.read, c.urgent, c.postponed, c.inFlight = sent, false, false, false, false, true
	commit := Commit{
		Topic: c.claim.Topic, Partition: c.claim.Partition, Offset: sent.offset, Metadata: sent.metadata,
		Epoch: sent.epoch, TopicID: c.claim.TopicID,
		// One commit is in flight at a time and the channel holds one, so this never blocks.
		Done: func(err error) { c.results <- commitResult{sent, err} },
	}
	switch session, ok := c.session.(Transactor); {
	case !c.transactional:
		c.session.Commit([]Commit{commit})
	case ok:
		session.Transact(commit, records)
	default:
		commit.Done(errNoTransactions)
	}
}

// finish applies a commit's result. It returns ErrFenced, ErrGone or ErrInDoubt if the session can commit no more.
func (c *committer) finish(r commitResult) error {
	c.inFlight, c.lastErr = false, r.err
	current := r.commit.session == c.session
	if r.err == nil {
		c.accepted, c.failures = r.commit, 0
		c.stored.Store(&r.commit)
		if current && r.commit.at >= c.jumpedAt {
			c.renewLease(r.commit.at)
		}
		return nil
	}
	if c.dirty = true; errors.Is(r.err, ErrAborted) { // A failing target aborted the transaction. The forwarder reports that.
		c.lastErr = nil
		return nil
	}
	c.metrics.commitErrors.Inc()
	switch {
	case errors.Is(r.err, ErrInDoubt) && r.commit.records > 0:
		c.fenced, c.inDoubt = true, true
		return r.err
	case !current: // The commit was sent before the last rebalance. The next commit includes its progress.
	case errors.Is(r.err, ErrFenced), errors.Is(r.err, ErrGone):
		c.fenced = true
		return r.err
	case errors.Is(r.err, ErrMetadataTooLarge):
		c.limit = max(len(r.commit.metadata)/2, 64)
		c.log.Warn("the broker rejected the commit metadata as too large; lowering the limit", zap.Int("limit", c.limit))
	default:
		if c.failures++; c.failures == 1 {
			c.log.Warn("commit failed; retrying", zap.Error(r.err))
		}
		// Count the backoff from when the failed commit was sent, not from now, because little of the lease may be left.
		c.retryAt = r.commit.at + commitBackoff
	}
	return nil
}

func (c *committer) describe(st *PartitionStatus, boot time.Duration) {
	st.Session, st.Committed = c.session.ID(), c.claim.Committed
	st.CommitBytes, st.CommitDropped, st.commitErrors = len(c.sent.metadata), c.dropped, c.failures
	st.CommitCrowded = c.crowded
	st.leaseOver = boot >= max(c.lease, c.jumpedAt+jumpGrace)
	if c.accepted.session != nil {
		st.Committed, st.CommitAge = c.accepted.offset, boot-c.accepted.at
	}
	if c.accepted.session == c.session {
		st.CommitAge = min(st.CommitAge, boot-c.renewed)
	}
	if c.lastErr != nil {
		st.CommitError = c.lastErr.Error()
	}
}
