package retry

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/offset"
)

const (
	// farewell is how long handlers may take to return once their context has ended
	// because of a stop.
	farewell = time.Second
	// lingerAfter is how long a group normally takes to re-form, and lingerInterval how much
	// work under the old generation its successor may repeat.
	lingerAfter    = 700 * time.Millisecond
	lingerInterval = 50 * time.Millisecond
	// lastCommit bounds the wait for the commit that ends a release.
	lastCommit = 3 * time.Second
)

// order is a release: begin nothing, await what is in the handlers and on its way, commit,
// and say so. That of a stop and that of a rebalance may be there at the same time, each
// with its own patience.
type order struct {
	stop    bool      // else a rebalance; in a stop handlers that take too long are asked to end
	hurry   bool      // there is no more time for them
	settled bool      // they have returned, or are not awaited any more
	giveUp  time.Time // when the commit is not awaited any more
	done    chan struct{}
}

// release begins an order. If the partition is not ours any more, a stop still awaits its
// handlers.
func (p *partition) release(o *order) {
	p.orders = append(p.orders, o)
	p.stops = p.stops || o.stop
	if p.phase == leaving {
		p.drop(false)
		return
	}
	p.phase = draining
	p.lingerAt, p.lingers = time.Time{}, false
	p.halt()
}

// drop lets go who waits for a rebalance's orders or, at the end, for any.
func (p *partition) drop(all bool) {
	p.orders = slices.DeleteFunc(p.orders, func(o *order) bool {
		if o.stop && !all {
			return false
		}
		close(o.done)
		return true
	})
}

// hasten ends the wait for handlers, in a stop or in a rebalance.
func (p *partition) hasten(stop bool) {
	for _, o := range p.orders {
		if o.stop != stop || o.hurry {
			continue
		}
		o.hurry, o.giveUp = true, p.now.Add(lastCommit)
		if o.stop {
			p.end(errStopping)
			o.giveUp = o.giveUp.Add(farewell)
		}
	}
	if stop && p.phase == leaving {
		p.leaveBy = p.now
	}
}

// hurried says until when an order is in a hurry; zero: none is.
func (p *partition) hurried() (until time.Time) {
	for _, o := range p.orders {
		if o.hurry && (until.IsZero() || o.giveUp.Before(until)) {
			until = o.giveUp
		}
	}
	return until
}

// settled says that there is nothing to wait for but the commit.
func (p *partition) settled() bool {
	return slices.ContainsFunc(p.orders, func(o *order) bool { return o.settled })
}

// step carries an order on, and the end of a partition that is not ours any more.
func (p *partition) step() {
	if p.phase == leaving {
		p.expire()
		return
	}
	before := len(p.orders)
	if before == 0 {
		p.linger()
		return
	}
	p.orders = slices.DeleteFunc(p.orders, func(o *order) bool {
		over := p.carriedOut(o)
		if over {
			close(o.done)
		}
		return over
	})
	switch {
	case len(p.orders) == before:
	case len(p.orders) > 0:
		p.lingers = true // what a stop still waits for belongs to the old generation
	default:
		p.phase = held
		if !p.stops {
			p.lingerAt = p.now.Add(lingerAfter)
		}
	}
}

// carriedOut says that nobody has to wait for an order any more. When the generation is
// over, a rebalance has nothing left to wait for. A stop has: the next generation may
// confirm the partition, and then takes what the handlers have done.
func (p *partition) carriedOut(o *order) bool {
	c := &p.commits
	over := c.fenced && !o.stop
	if !o.settled {
		idle := len(p.crew.running) == 0 && (over || !p.outbox.busy(p.now))
		patient := o.stop && p.now.Before(o.giveUp.Add(-lastCommit)) && len(p.crew.running) > 0
		o.settled = idle || o.hurry && !patient
	}
	stored := !c.flying && (over || !p.known() || !c.dirty && c.accepted.session == p.session)
	return o.settled && stored || o.hurry && !p.now.Before(o.giveUp)
}

// linger goes on under the old generation when the group takes its time to re-form, which
// may be a whole session timeout after a crash. Until Quiesce the partition is still ours.
func (p *partition) linger() {
	if p.lingerAt.IsZero() || p.now.Before(p.lingerAt) {
		return
	}
	p.lingerAt = time.Time{}
	if p.phase == held && p.leased() {
		p.phase, p.lingers = running, true
		p.log.Info("the rebalance is slow: continuing under the old generation", zap.String("session", p.session.ID()))
	}
}

// quiesce ends all that happens under the old generation. Handlers may go on, and a stop
// goes on waiting for them.
func (p *partition) quiesce() {
	p.drop(false)
	p.lingerAt, p.lingers = time.Time{}, false
	p.fence(p.session)
	if p.phase != leaving && len(p.orders) == 0 {
		p.phase = held
	}
}

// adopt goes on with what is here under a new generation, if the group still holds a commit
// of ours: nobody else has worked on the partition since, and what is with a handler need
// not be handled again.
func (p *partition) adopt(s Session, claim Claim) bool {
	c := &p.commits
	ours := c.accepted.is(&claim) || c.sent.is(&claim) || p.wrote(&claim)
	never := c.accepted.session == nil && claim.Committed == p.claim.Committed && claim.Metadata == p.claim.Metadata
	if p.phase == leaving || claim.TopicID != p.claim.TopicID || !ours && !never {
		return false
	}
	p.begun(s)
	p.log.Info("partition kept", zap.Int("with_handlers", len(p.crew.running)))
	return true
}

// wrote says that the group's commit is one that we have made, perhaps not the last: answers
// get lost, and what came later may not have been stored.
func (p *partition) wrote(claim *Claim) bool {
	set, err := offset.Decode(claim.Metadata, claim.TopicID, claim.Committed)
	return err == nil && set.Nonce == p.c.nonce && p.commits.sent.session != nil
}

// begun starts a generation. The group has just told us that the partition is ours. In a
// stop it only takes what is done.
func (p *partition) begun(s Session) {
	c := &p.commits
	p.session = s
	switch {
	case len(p.orders) > 0:
		p.phase = draining
	case p.stops:
		p.phase = held
	default:
		p.phase = running
	}
	c.fenced, c.errors, c.dirty = false, 0, true
	p.c.awake()
	p.leaseEnd.Store(p.c.elapsed(time.Now()) + int64(p.c.parts.Lease))
}

// leave gives the partition up. What its handlers do counts nowhere, so they are asked to
// end; the new owner gives the same records to its own.
func (p *partition) leave(patience time.Duration) {
	p.drop(false)
	p.phase, p.leaveBy = leaving, p.now.Add(patience)
	p.lingerAt = time.Time{}
	p.halt()
	p.lose(errRevoked)
}

// expire ends a partition that was given up, when its handlers have returned or are not
// awaited any more.
func (p *partition) expire() {
	if len(p.crew.running) > 0 && !p.now.Before(p.leaveBy) {
		for len(p.crew.running) > 0 {
			before := len(p.crew.running)
			p.abandon(p.crew.running[0], hangs(p.c.opts.HandlerGrace))
			if len(p.crew.running) == before {
				return // it has returned just now, and its word is in the mailbox
			}
		}
	}
	p.finished = len(p.crew.running) == 0
}
