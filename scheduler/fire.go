package scheduler

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// maySend says whether records may leave now. The lease ends well before the group
// could have given the partition to somebody else: a produce request is not fenced.
func (p *partition) maySend(boot time.Duration) bool {
	if boot >= p.lease || p.verdict != nil || p.renewal != nil {
		return false
	}
	switch p.phase {
	case running:
		return true
	case lingering:
		// One chunk at a time, each committed before the next: what the next owner
		// could repeat is at most one chunk.
		return p.port.InFlight() == p.port.Held() && !p.commits.inFlight && !p.commits.dirty
	}
	return false
}

// fire pops a chunk of what is due and offers every lane what waits for it. A lane
// that takes nothing is offered it again in the next turn, at the latest after
// maxTimer, so a lost signal costs a second and not the record.
func (p *partition) fire(now int64, boot time.Duration) {
	p.retryCondemned(boot)
	p.pop(now, boot)
	p.takeBack() // what waited behind a record that turned out to be gone
	p.refill(boot)
	p.sendAll(now, boot)
	p.waiters = slices.DeleteFunc(p.waiters, func(l *lane) bool {
		l.queued = l.backlog() > 0 || l.asked > 0
		return !l.queued
	})
}

// sendAll offers what waits to its targets, and only then to partitions by themselves: what has
// come back from a target may belong before what waits for one of its partitions.
func (p *partition) sendAll(now int64, boot time.Duration) {
	for _, apart := range [...]bool{false, true} {
		for i := 0; i < len(p.waiters); i++ { // sortOut may add some
			if l := p.waiters[i]; l.apart() == apart {
				p.send(l, now, boot)
			}
		}
	}
}

// pop takes a chunk of what is due out of the index. Once plenty waits for its lanes,
// more is popped only now and then: a burst that all loops popped at once would keep
// the processors from those who send its first records. It does not stop as long as there
// may be records for another lane behind the backlog of one.
func (p *partition) pop(now int64, boot time.Duration) {
	waiting := 0
	for _, l := range p.waiters {
		if !l.gate.shut() { // What a gate keeps has to be counted, so all of it is popped.
			waiting += l.waiting()
		}
	}
	plenty := waiting >= plentyWaits
	most := min(chunk, p.lateMost()-(len(p.late)-p.unshelved)) // all of them may have no payload
	if plenty && (boot < p.popNext || !p.starving()) || most <= 0 {
		return
	}
	p.popNext = boot + popPause
	far := p.index.Far()
	p.due = p.index.PopDue(now+faultEarly, most, p.due[:0])
	if far -= p.index.Far(); far > 0 {
		p.account.Force(int64(far) * bucket.Cost(0))
	}
	for i := range p.due {
		e := &p.due[i]
		l := p.lanes.byID[e.Lane]
		p.tracker.Due(e.Offset, l.key(e.Due), l.hash)
		l.popped++
		l.gate.joins(time.Duration(now-e.Due) * time.Millisecond)
		p.enqueue(l, *e)
	}
	p.more = p.more || (len(p.due) == most && !plenty && p.phase == running)
	clear(p.due)
}

// enqueue lets a record that has left the index wait for its target.
func (p *partition) enqueue(l *lane, e bucket.Entry) {
	switch {
	case len(e.Message) == 0:
		p.bare(l, e)
	case len(p.ties) > 0 && !l.queuesBehind() && p.tied(e):
	default:
		l.push(e)
		p.queue(l)
	}
}

// queue lists a lane among those for which records wait.
func (p *partition) queue(l *lane) {
	if !l.queued {
		l.queued = true
		p.waiters = append(p.waiters, l)
	}
}

func (p *partition) send(l *lane, now int64, boot time.Duration) {
	if l.apart() && l.waiting() > 0 && p.awaitsReturned(l) {
		l.refused(boot) // Its payloads may have to make room for those records.
		return
	}
	most := chunk
	if p.phase == lingering {
		most = lingerChunk
	}
	window := p.window + p.port.Held()
	guarded := p.source.Guard != nil && !l.dead
	for l.waiting() > 0 && l.inFlight < window {
		batch := p.sortOut(l, l.next(min(most, window-l.inFlight)))
		if len(batch) == 0 {
			// Moving records on is progress. A lane that stayed marked as refused would
			// refetch one probe a second and never offer it to the target.
			l.welcome()
			continue
		}
		if guarded {
			if batch = batch[:p.admit(l, batch, now, boot)]; len(batch) == 0 {
				if l.gate.out {
					l.refused(boot)
				}
				return
			}
		}
		n := p.sendTo(l, batch)
		whole := n == len(batch)
		if guarded && !whole {
			p.source.Guard.GiveBack(l.target, len(batch)-n)
		}
		l.inFlight += n
		if faultCommit {
			for _, e := range batch[:n] {
				p.tracker.Complete(e.Offset, l.key(e.Due), l.hash)
			}
		}
		if n > 0 {
			l.took(n)
			l.welcome()
		} else {
			l.refused(boot)
		}
		if !whole || p.phase == lingering {
			return
		}
	}
}

// over takes the end of one record that was handed over.
func (p *partition) over(e bucket.Entry, o delay.Outcome) {
	l := p.lanes.byID[e.Lane]
	l.inFlight--
	switch o {
	case delay.Returned, delay.Condemned:
		if p.source.Guard != nil && !l.dead {
			p.source.Guard.GiveBack(l.target, 1)
		}
		if o == delay.Condemned {
			p.condemn(l, e)
			return
		}
		l.noteReturned(e.Key())
		p.returned = append(p.returned, e)
		return
	case delay.InDoubt:
		p.metrics.inDoubt.Inc()
		return
	case delay.DeadLettered:
		p.givenUp.count(e.Message)
		p.condemned.taken()
	case delay.Sent:
	}
	p.tracker.Complete(e.Offset, l.key(e.Due), l.hash)
	if len(p.lanes.parts) > 0 {
		p.overtook(l, &e)
	}
	p.account.Release(bucket.Cost(len(e.Message)))
	if e.Offset == p.room.forced {
		p.room.forced = -1
	}
	p.lanes.done(l)
	p.commits.dirty = true
}

// takeBack returns what came back to its place in its lane.
func (p *partition) takeBack() {
	if len(p.returned) == 0 {
		return
	}
	groups := map[uint32][]bucket.Entry{}
	for _, e := range p.returned {
		groups[e.Lane] = append(groups[e.Lane], e)
	}
	for id, entries := range groups {
		p.insert(p.lanes.byID[id], entries)
	}
	clear(p.returned)
	p.returned = p.returned[:0]
}
