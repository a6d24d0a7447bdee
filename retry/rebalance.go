package retry

import (
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const (
	// lingerAfter is how long a partition stays paused for a rebalance, after the wait for its running handlers has ended. If the
	// rebalance takes longer, the partition resumes work under the old group generation. It then commits every lingerInterval,
	// so that its next owner repeats few records.
	lingerAfter    = 2 * time.Second
	lingerInterval = 50 * time.Millisecond
)

// beginDrain stops starting handlers, for a rebalance or shutdown. If the partition is already revoked, a
// rebalance does not wait for the running handlers, but a shutdown does.
func (p *partition) beginDrain(o *drainRequest) {
	p.drains.add(o)
	if !o.stop {
		p.drainEnd = o.end
	}
	if p.phase == leaving {
		p.drains.dismiss(false)
		return
	}
	p.phase = draining
	p.lingerAt = time.Time{}
	p.lingers = false
	p.workers.halt()
}

// expireDrain ends the wait for running handlers in a rebalance or, if stop is true, in a shutdown. A shutdown also cancels them.
func (p *partition) expireDrain(stop bool) {
	if p.drains.expire(stop, p.now) && stop {
		p.cancelHandlers(errStopping)
	}
	if stop && p.phase == leaving {
		p.leaveBy = p.now
	}
}

// advancePhase moves the partition through a rebalance or shutdown. It tells waiting callers when the
// partition has drained, resumes work if a rebalance is slow, and stops a revoked partition.
func (p *partition) advancePhase() {
	if p.phase == leaving {
		if !p.now.Before(p.leaveBy) {
			p.workers.abandonAll()
		}
		p.finished = !p.workers.busy()
		return
	}
	if !p.drains.active() {
		p.linger()
		return
	}
	switch completed := p.drains.complete(p.drained); {
	case !completed:
	case p.drains.active():
		p.lingers = true // a shutdown is still waiting for handlers that began before the rebalance
	default:
		p.phase = paused
		if !p.drains.stopping {
			p.lingerAt = p.now.Add(max(p.drainEnd.Sub(p.now), 0) + lingerAfter)
		}
	}
}

// drained reports whether a rebalance or shutdown can stop waiting for the partition. Once the group generation has ended,
// only a shutdown waits for a commit: the consumer may keep the partition in the next generation, and can commit then.
func (p *partition) drained(o *drainRequest) bool {
	c := &p.commits
	over := c.fenced && !o.stop
	if !o.settled {
		idle := !p.workers.busy() && (over || !p.outbox.busy(p.now))
		patient := o.stop && p.now.Before(o.giveUp.Add(-lastCommit)) && p.workers.busy()
		o.settled = idle || o.expired && !patient
	}
	stored := !c.inFlight && (over || !p.reader.positioned() || c.upToDate())
	return o.settled && stored || o.expired && !p.now.Before(o.giveUp)
}

// linger resumes work under the old group generation if a rebalance is slow, as it is after a member crashes.
// That is safe, because this consumer owns the partition until the new generation begins (see Consumer.Quiesce).
func (p *partition) linger() {
	if p.lingerAt.IsZero() || p.now.Before(p.lingerAt) {
		return
	}
	p.lingerAt = time.Time{}
	if p.phase == paused && !p.commits.fenced { // No need to check the lease: the loop does so before it starts a handler.
		p.phase = running
		p.lingers = true
		p.log.Info("the rebalance is slow: continuing under the old generation", zap.String("session", p.commits.session.ID()))
	}
}

// leased reports whether this consumer certainly still owns the partition. A process that was suspended, or
// cannot reach the group coordinator, may have lost the partition without knowing.
func (p *partition) leased() bool { return !p.commits.fenced && p.lease.valid(p.now) }

// fence stops handler calls and commits under session s, whose generation has ended.
func (p *partition) fence(s kafkaio.Session) {
	if p.commits.session == s {
		p.commits.fenced = true
		p.workers.halt()
	}
}

// quiesce stops all writes and commits under the old generation. Running handlers continue, and a
// shutdown keeps waiting for them.
func (p *partition) quiesce() {
	p.drains.dismiss(false)
	p.lingerAt = time.Time{}
	p.lingers = false
	p.fence(p.commits.session)
	if p.phase != leaving && !p.drains.active() {
		p.phase = paused
	}
}

// adopt lets the partition keep its state in a new group generation, and reports whether it could. The group's
// latest commit must be this consumer's, which proves that no other member has worked on the partition.
func (p *partition) adopt(s kafkaio.Session, claim kafkaio.Claim) bool {
	c := &p.commits
	ours := c.accepted.is(&claim) || c.sent.is(&claim) || p.wrote(&claim)
	unchanged := c.accepted.session == nil && claim.Committed == p.claim.Committed && claim.Metadata == p.claim.Metadata
	if p.phase == leaving || claim.TopicID != p.claim.TopicID || !ours && !unchanged {
		return false
	}
	p.beginSession(s)
	p.log.Info("partition kept", zap.Int("with_handlers", len(p.workers.running)))
	return true
}

// wrote reports whether this consumer made the group's current commit, by looking for its own random nonce in the commit metadata.
// Comparing with the last commit sent or acknowledged is not enough: a response can be lost, and later commits may fail.
func (p *partition) wrote(claim *kafkaio.Claim) bool {
	set, err := offset.Decode(claim.Metadata, claim.TopicID, claim.Committed)
	if err != nil || p.commits.sent.session == nil {
		return false
	}
	marked := p.guard != nil && markedBy(set.Nonce, p.c.nonce)
	return marked || set.Nonce == unmarked(p.c.nonce)
}

// beginSession starts work under a new group generation. During a shutdown the partition only commits, and starts no handler.
func (p *partition) beginSession(s kafkaio.Session) {
	switch {
	case p.drains.active():
		p.phase = draining
	case p.drains.stopping:
		p.phase = paused
	default:
		p.phase = running
	}
	p.commits.begin(s)
}

// leave gives up the partition. It cancels the running handlers, and gives them the time patience to
// return. Their results are discarded, because the new owner handles the same records.
func (p *partition) leave(patience time.Duration) {
	p.drains.dismiss(false)
	p.phase = leaving
	p.leaveBy = p.now.Add(patience)
	p.lingerAt = time.Time{}
	p.workers.halt()
	p.revoke(errRevoked)
}
