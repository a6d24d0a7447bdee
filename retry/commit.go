package retry

import (
	"errors"
	"time"

	"delay-scheduler/internal/kafkaio"

	"go.uber.org/zap"
)

// commitPause is the wait before a failed commit is retried.
const commitPause = 500 * time.Millisecond

// sentCommit describes a commit that was sent. A random nonce in the metadata distinguishes it from other members' commits.
type sentCommit struct {
	offset   int64
	metadata string
	at       time.Time
	lease    int64           // if this commit succeeds, the consumer is sure to own the partition until this time (ns on leaseClock)
	session  kafkaio.Session // nil if no commit was sent

	mark      crashMark
	completed int64 // progress.completed when it was sent
}

func (c *sentCommit) is(claim *kafkaio.Claim) bool {
	return c.session != nil && c.offset == claim.Committed && c.metadata == claim.Metadata
}

// committer decides when a partition commits, and tracks the results. Only one commit, plain or
// transactional, is in flight at a time, because the broker could store two commits in either order.
type committer struct {
	interval time.Duration
	progress *taskList
	lease    *lease
	log      *zap.Logger

	session        kafkaio.Session
	fenced         bool // the session's generation has ended
	limit          int  // maximum metadata length
	dirty          bool // progress has changed since the last commit
	inFlight       bool
	sent, accepted sentCommit // the last commit that was sent, and the last that succeeded
	errors         int        // consecutive failed commits
	notBefore      time.Time  // end of the pause after a failed commit
	markInDoubt    bool       // no commit has succeeded since sent.mark changed
}

// begin starts committing in a new group generation. The partition has just been assigned, so begin also
// renews the lease: the time for which this consumer is sure to own the partition.
func (c *committer) begin(s kafkaio.Session) {
	c.session = s
	c.fenced = false
	c.errors = 0
	c.dirty = true
	c.lease.clock.detectSuspension()
	c.lease.end.Store(c.lease.endFrom(time.Now()))
}

// upToDate reports whether nothing has changed since a successful commit of the current session.
func (c *committer) upToDate() bool { return !c.dirty && c.accepted.session == c.session }

// setMark sets the crash mark of the following commits.
func (c *committer) setMark(m crashMark) {
	c.dirty = c.dirty || m != c.progress.mark
	c.progress.mark = m
}

// markStored reports whether the group's commit is known to have the current crash mark.
func (c *committer) markStored() bool { return c.sent.mark == c.progress.mark && !c.markInDoubt }

// uncommitted counts the records that were completed after the last successful commit was sent.
func (c *committer) uncommitted() int64 { return c.progress.completed - c.accepted.completed }

// awaited reports whether handlers wait for a commit under MaxCrashes, or soon will.
func (c *committer) awaited() bool {
	farAhead := c.progress.mark.crashes > 0 && c.uncommitted() >= maxUncommitted/2
	return farAhead || !c.markStored()
}

// dueAt returns when the next commit is due, or false if none is needed. If lingering is set, work is continuing during a
// slow rebalance, and commits are more frequent. If final is set, the last commit before a rebalance or shutdown is due now.
func (c *committer) dueAt(now time.Time, lingering, final bool) (time.Time, bool) {
	due := c.sent.at.Add(c.interval)
	switch {
	case c.awaited():
		due = now
	case lingering && c.dirty:
		due = c.sent.at.Add(min(lingerInterval, c.interval))
	case final:
		if c.upToDate() {
			return time.Time{}, false
		}
		due = now
	case !c.dirty && c.lease.duration == 0:
		return time.Time{}, false
	case !c.dirty:
		due = c.sent.at.Add(c.lease.duration / 2)
	}
	if !c.lease.valid(now) {
		due = now
	}
	if c.errors > 0 && due.Before(c.notBefore) {
		due = c.notBefore
	}
	return due, true
}

// prepare builds a commit and marks it as in flight. For a transactional commit, the map argument holds the failed
// records that the transaction writes to a retry or dead-letter topic. The commit counts those records as complete.
func (c *committer) prepare(now time.Time, also map[*task]bool) sentCommit {
	enc := c.progress.encode(c.limit, also)
	c.dirty = false
	c.inFlight = true
	c.markInDoubt = !c.markStored()
	c.sent = sentCommit{
		offset: enc.Offset, metadata: enc.Metadata, at: now, session: c.session, lease: c.lease.endFrom(now),
		mark: c.progress.mark, completed: c.progress.completed,
	}
	return c.sent
}

// finish records the result of a commit. It returns an error only if the partition must stop: when a commit
// of the current session failed with ErrFenced or ErrGone.
func (c *committer) finish(sent sentCommit, err error, now time.Time) error {
	c.inFlight = false
	if err == nil {
		if c.errors > 0 {
			c.log.Info("commits succeed again")
		}
		c.accepted = sent
		c.errors = 0
		c.markInDoubt = false
		c.lease.end.Store(sent.lease)
		return nil
	}
	c.dirty = true
	switch {
	case sent.session != c.session: // The commit was from an old generation; the next commit covers its progress.
	case errors.Is(err, kafkaio.ErrFenced), errors.Is(err, kafkaio.ErrGone):
		return err
	case errors.Is(err, kafkaio.ErrMetadataTooLarge):
		c.limit = len(sent.metadata) / 2 // halve the limit at each rejection, down to no metadata at all
		c.log.Warn("the broker rejected the commit metadata as too large; lowering the limit", zap.Int("limit", c.limit))
	default:
		c.errors++
		if c.errors == 1 {
			c.log.Warn("commit failed; retrying", zap.Error(err))
		}
		c.notBefore = now.Add(commitPause)
	}
	return nil
}

// abort records that a transaction failed to commit. If the outcome is uncertain, no further commit is made
// in this session, because a later commit could overwrite the offset that the transaction stored.
func (c *committer) abort(uncertain bool) {
	c.inFlight = false
	c.dirty = true
	c.fenced = c.fenced || uncertain
}

// maybeCommit sends a commit if one is due. Otherwise it returns when the next one is due, or zero if none is scheduled.
func (p *partition) maybeCommit() (next time.Time) {
	c := &p.commits
	if c.inFlight || c.fenced || !p.reader.positioned() || p.phase != running && p.phase != draining {
		return time.Time{}
	}
	p.collect()
	due, needed := c.dueAt(p.now, p.lingers, p.phase == draining && p.drains.settled())
	if !needed || p.now.Before(due) {
		return due
	}
	sent := c.prepare(p.now, nil)
	commit := p.commitFor(sent)
	commit.Done = func(err error) { p.box.post(func() { p.committed(sent, err) }) }
	c.session.Commit([]kafkaio.Commit{commit})
	return time.Time{}
}

func (p *partition) commitFor(sent sentCommit) kafkaio.Commit {
	return kafkaio.Commit{Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: sent.offset, Metadata: sent.metadata, Epoch: p.reader.reached.Epoch}
}

func (p *partition) committed(sent sentCommit, err error) {
	err = p.commits.finish(sent, err, p.now)
	switch {
	case errors.Is(err, kafkaio.ErrFenced):
		p.fence(sent.session)
		p.c.fenced(sent.session)
		p.log.Info("the commit was fenced: the generation has ended", zap.String("session", sent.session.ID()))
	case errors.Is(err, kafkaio.ErrGone):
		p.log.Warn("the topic was deleted: its pending records are dropped")
		p.leave(p.c.opts.abandonAfter())
	}
}
