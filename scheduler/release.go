package scheduler

import (
	"time"

	"go.uber.org/zap"
)

// order is a wait until what is in flight has been answered and committed.
type order struct {
	// stop: by a stop, which is over when the group knows all that is done, if need be under
	// the next generation. A rebalance waits only for what can be committed under this one.
	stop    bool
	hurry   bool          // what is in flight is not awaited any more
	giveUp  time.Duration // then: boot time after which the commit is not awaited either
	drained bool          // nothing is in flight any more, or it is not awaited
	done    chan struct{}
}

// step carries on what a rebalance and a stop asked for. Either may come during the other, and
// neither ends the other's wait.
func (p *partition) step(boot time.Duration) {
	if p.phase == held && p.mayLinger() && boot >= p.since+lingerAfter {
		p.linger(boot)
	}
	if p.finished(p.release, boot) {
		p.drop(&p.release)
		p.between(boot)
	}
	if p.finished(p.stop, boot) {
		p.drop(&p.stop)
		if p.phase != gone {
			p.setPhase(quiet, boot)
		}
	}
}

// linger: the group takes its time, which for an eager group of dynamic members may be a whole
// session timeout after a crash. Until the broker refuses our commits nobody else owns the
// partition.
func (p *partition) linger(boot time.Duration) {
	if p.stop != nil {
		p.setPhase(draining, boot)
		return
	}
	p.port.Resume()
	p.setPhase(lingering, boot)
	p.log.Info("the group has not re-formed yet: working on under the old generation", zap.String("session", p.session.ID()))
}

func (p *partition) mayLinger() bool {
	return p.session != nil && !p.commits.fenced && !p.commits.inFlight
}

func (p *partition) finished(o *order, boot time.Duration) bool {
	if o == nil {
		return false
	}
	if !o.drained && (p.port.InFlight() == 0 || o.hurry) {
		o.drained = true
		if n := p.port.InFlight(); n > 0 {
			p.log.Warn("sends are still unanswered", zap.Int("records", n))
		}
	}
	return o.drained && p.saved(o) || o.hurry && boot >= o.giveUp
}

// saved says that the group knows all that is done, or will not be told before this order ends.
func (p *partition) saved(o *order) bool {
	c := &p.commits
	switch {
	case c.inFlight:
		return false
	case !c.dirty && c.accepted.session == p.session, p.phase == gone, !p.worthTelling():
		return true
	}
	return (!o.stop || o.hurry) && (c.fenced || !p.mayCommit())
}

// settling says that somebody waits for nothing but the commit.
func (p *partition) settling() bool {
	return p.release != nil && p.release.drained || p.stop != nil && p.stop.drained
}

// between follows the end of a generation's work.
func (p *partition) between(boot time.Duration) {
	if p.phase != draining {
		return
	}
	p.setPhase(held, boot)
	if p.commits.fenced {
		p.setPhase(quiet, boot)
	}
}

// drain begins an order. One of the same kind that is not over is let go.
func (p *partition) drain(o *order) {
	at := p.ordered(o.stop)
	p.drop(at)
	*at = o
	p.port.Withdraw()
	if o.stop {
		p.stopping = true
		p.stopReading()
	} else if !p.stopping && p.tracker.Pending() > 0 {
		// A recreated topic causes a rebalance. The commit finds that out before the partition moves.
		p.commits.dirty = true
	}
	if p.phase == running || p.phase == lingering || p.phase == held {
		p.setPhase(draining, p.s.parts.Clock.Boot())
	}
}

func (p *partition) ordered(stop bool) **order {
	if stop {
		return &p.stop
	}
	return &p.release
}

// drop lets whoever waits for an order go on.
func (p *partition) drop(at **order) {
	if *at != nil {
		close((*at).done)
		*at = nil
	}
}

// hasten ends the wait for what is in flight, and bounds that for the commit.
func (p *partition) hasten(stop bool) {
	if o := *p.ordered(stop); o != nil && !o.hurry {
		o.hurry, o.giveUp = true, p.s.parts.Clock.Boot()+patience
	}
}

// stopReading is the first step of a stop: what would be read now could not leave.
func (p *partition) stopReading() {
	p.stalled = false
	p.batch, p.at, p.have = Batch{}, 0, false
	if p.stream != nil {
		p.stream.Close()
		p.stream = nil
	}
}

// quiesce ends everything under the old generation; what is in flight may still be
// acknowledged and is then known to be done.
func (p *partition) quiesce() {
	p.port.Withdraw()
	p.drop(&p.release)
	if p.phase != gone {
		p.setPhase(quiet, p.s.parts.Clock.Boot())
	}
}

// adopt goes on with the state at hand under a new generation, if the group still
// holds exactly our last commit: nobody else has worked on the partition since.
func (p *partition) adopt(s Session, c Claim) bool {
	mine := p.commits.accepted.is(c.Committed, c.Metadata) || p.commits.sent.is(c.Committed, c.Metadata)
	never := p.commits.accepted.session == nil && c.Committed == p.claim.Committed && c.Metadata == p.claim.Metadata
	if !c.TopicID.Matches(p.claim.TopicID) {
		p.topicDeleted()
	}
	if p.phase == gone || c.TopicID != p.claim.TopicID || !(mine || never) {
		return false
	}
	p.begun(s)
	p.log.Info("partition kept", zap.Int("pending", p.tracker.Pending()))
	return true
}

// begun starts a generation. Its lease counts from here: the group has just told us
// that the partition is ours.
func (p *partition) begun(s Session) {
	boot := p.s.parts.Clock.Boot()
	p.session = s
	p.commits.fenced, p.commits.errors = false, 0
	p.commits.dirty = true
	p.setLease(boot)
	switch {
	case !p.stopping:
		p.setPhase(running, boot)
		p.port.Resume()
	case p.stop != nil: // What is in flight can still be committed.
		p.setPhase(draining, boot)
	default:
		p.setPhase(quiet, boot)
	}
}

// patience bounds the wait for the last commit after a drain.
const patience = 3 * time.Second
