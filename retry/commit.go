package retry

import (
	"errors"
	"time"

	"go.uber.org/zap"
)

// commitPause is the pause after a commit that was not taken.
const commitPause = 500 * time.Millisecond

// commits is what a partition knows of its progress at the group. One is under way at a
// time, alone or in a transaction, so they are stored in the order in which they were made.
type commits struct {
	limit     int  // longest metadata that is sent
	dirty     bool // something changed since the last one was made
	flying    bool
	fenced    bool // the session is over
	notBefore time.Time

	sent, accepted sentCommit
	errors         int // in a row
}

// sentCommit is told from others by its metadata, which has our nonce.
type sentCommit struct {
	offset   int64
	metadata string
	at       time.Time
	lease    int64   // when that ends which it gives, as Consumer.elapsed
	session  Session // nil: there is none
}

func (c *sentCommit) is(claim *Claim) bool {
	return c.session != nil && c.offset == claim.Committed && c.metadata == claim.Metadata
}

// fence begins and commits nothing more under a generation that is over.
func (p *partition) fence(s Session) {
	if p.session == s {
		p.commits.fenced = true
		p.halt()
	}
}

// known is false while there is nothing to say: before anything was read, a first commit
// would only pin the log's start.
func (p *partition) known() bool { return p.started || p.claim.Committed >= 0 }

func (p *partition) mayCommit() bool {
	return !p.commits.fenced && p.known() && (p.phase == running || p.phase == draining)
}

// maybeCommit commits when it is time to, and says when that will be; zero: when something
// happens.
func (p *partition) maybeCommit() (next time.Time) {
	c := &p.commits
	if c.flying || !p.mayCommit() {
		return time.Time{}
	}
	p.collect()
	due := c.sent.at.Add(p.c.opts.CommitInterval)
	switch {
	case p.lingers && c.dirty:
		due = c.sent.at.Add(min(lingerInterval, p.c.opts.CommitInterval))
	case p.phase == draining && p.settled():
		if !c.dirty && c.accepted.session == p.session {
			return time.Time{}
		}
		due = p.now
	case !c.dirty && p.c.parts.Lease == 0:
		return time.Time{}
	case !c.dirty:
		due = c.sent.at.Add(p.c.parts.Lease / 2)
	}
	if !p.within(p.now) {
		due = p.now
	}
	if c.errors > 0 && due.Before(c.notBefore) {
		due = c.notBefore
	}
	if p.now.Before(due) {
		return due
	}
	sent := p.prepare(nil)
	p.session.Commit([]Commit{{
		Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: sent.offset, Metadata: sent.metadata, Epoch: p.reached.Epoch,
		Done: func(err error) { p.box.post(func() { p.committed(sent, err) }) },
	}})
	return time.Time{}
}

// prepare makes a commit, as if the tasks in also were done, and notes it as under way.
func (p *partition) prepare(also map[*task]bool) sentCommit {
	c := &p.commits
	enc := p.progress.encode(c.limit, also)
	c.dirty, c.flying = false, true
	c.sent = sentCommit{
		offset: enc.Offset, metadata: enc.Metadata, at: p.now, session: p.session,
		lease: p.c.elapsed(p.now) + int64(p.c.parts.Lease),
	}
	return c.sent
}

// committed takes what became of a commit.
func (p *partition) committed(sent sentCommit, err error) {
	c := &p.commits
	c.flying = false
	if err == nil {
		if c.errors > 0 {
			p.log.Info("commits succeed again")
		}
		c.accepted, c.errors = sent, 0
		p.leaseEnd.Store(sent.lease)
		return
	}
	c.dirty = true
	if sent.session != p.session {
		return // of a generation that is over; the next one has everything
	}
	switch {
	case errors.Is(err, ErrFenced):
		p.fence(p.session)
		p.c.fenced(p.session)
		p.log.Info("the commit was fenced: the generation has ended", zap.String("session", p.session.ID()))
	case errors.Is(err, ErrGone):
		p.log.Warn("the topic was deleted: its pending records are dropped")
		p.leave(p.c.opts.patience())
	case errors.Is(err, ErrMetadataTooLarge):
		c.limit = len(sent.metadata) / 2 // in the end there is none
		p.log.Warn("the broker rejected the commit metadata as too large; lowering the limit", zap.Int("limit", c.limit))
	default:
		if c.errors++; c.errors == 1 {
			p.log.Warn("commit failed; retrying", zap.Error(err))
		}
		c.notBefore = p.now.Add(commitPause)
	}
}
