package scheduler

import (
	"math"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
)

const (
	// stuckLane is how long a target must have taken nothing before the payloads of what
	// waits for it are the first to be given up.
	stuckLane = time.Second
	// keptOfStuck is how many records such a lane keeps whole, to go on with at once, and
	// keptShare the part of the account's share that all such lanes together may keep: where
	// records are large that is none, and one is read back now and then to ask with.
	keptOfStuck = 256
	keptShare   = 8
)

// shelve gives up the payloads of what waits for targets in trouble, until so many bytes
// are free.
func (p *partition) shelve(n int64) (freed int64) {
	boot := p.s.parts.Clock.Boot()
	p.takeBack() // else that would overtake what is given up of its lane
	for _, l := range p.waiters {
		if freed >= n {
			break
		}
		if l.stuck(boot) {
			freed += p.shelveLane(l)
		}
	}
	return freed
}

// shelveLane leaves a lane no more payloads than it needs to go on.
func (p *partition) shelveLane(l *lane) (freed int64) {
	l.letGo()
	again, fresh := l.beyond(keptOfStuck, p.account.Share()/keptShare/int64(len(p.waiters)))
	n, first := len(again)+len(fresh)+len(l.behind), l.shelf.Len() == len(l.behind)
	if n == 0 {
		return 0
	}
	behind := p.shelveBehind(l, len(l.behind))
	tied := p.untieAfter(l, again, fresh)
	for _, entries := range [][]bucket.Entry{again, fresh, tied} {
		for i := range entries {
			freed += p.letDown(&entries[i])
			l.shelf.push(entries[i].Key())
		}
	}
	l.cut(len(again), len(fresh))
	p.account.Release(freed)
	p.metrics.spilled.Add(float64(len(again) + len(fresh)))
	if first && l.tried == 0 { // more will follow as long as the trouble lasts
		p.log.Info("payloads given up of what waits for a target in trouble", zap.String("target", l.target), zap.Int("records", n))
	}
	return behind + freed
}

// shelveBehind puts the first of what waits behind a lane's shelf on it: they cannot leave
// before all of that is read back.
func (p *partition) shelveBehind(l *lane, n int) (freed int64) {
	whole := 0
	for i := range l.behind[:n] {
		e := &l.behind[i]
		if len(e.Message) > 0 {
			whole++
		}
		freed += p.letDown(e)
		l.shelf.push(e.Key())
	}
	clear(l.behind[:n])
	if l.behind = l.behind[n:]; len(l.behind) == 0 {
		l.behind = nil
	}
	p.account.Release(freed)
	p.metrics.spilled.Add(float64(whole))
	return freed
}

// untieAfter takes from a lane what waits for payloads and is to leave after records that are
// given up: on its way back it would overtake them.
func (p *partition) untieAfter(l *lane, again, fresh []bucket.Entry) (tied []bucket.Entry) {
	if len(p.ties) == 0 || len(again)+len(fresh) == 0 {
		return nil
	}
	first := int64(math.MaxInt64)
	for _, entries := range [][]bucket.Entry{again, fresh} {
		for i := range entries {
			first = min(first, entries[i].Due)
		}
	}
	for at, waiting := range p.ties {
		if at.lane != l.id || at.due < first {
			continue
		}
		for i := range waiting {
			p.notLate(waiting[i].Offset)
		}
		tied = append(tied, waiting...)
		delete(p.ties, at)
	}
	return tied
}

// letDown says what is free once a record's payload is given up that waited for a lane.
func (p *partition) letDown(e *bucket.Entry) int64 {
	if e.Offset == p.room.forced {
		p.room.forced = -1
	}
	return bucket.Cost(len(e.Message))
}

// refill asks for the payloads of what is on shelves. No more than so many are asked for at one
// time, so targets that take records get equal parts of that.
func (p *partition) refill(boot time.Duration) {
	taking := 0
	for _, l := range p.waiters {
		if l.shelved() && l.stuckSince == 0 {
			taking++
		}
	}
	for _, l := range p.waiters {
		p.unshelve(l, max(taking, 1), boot)
	}
}

// unshelve asks for the payloads of what waits for a lane, as far as it takes records
// again and there is room for them, which it shares with so many.
func (p *partition) unshelve(l *lane, sharing int, boot time.Duration) {
	if !l.shelved() && len(l.behind) > 0 {
		p.moveUp(l)
	}
	if l.shelf.Len() == 0 || l.waiting() > chunk/2 {
		return
	}
	most := p.shelfMost()
	n := min(int64(min(most-len(p.late), max(most/sharing, 1)-l.asked)), max(p.account.Free()/p.room.each/int64(sharing), windowRecords))
	switch {
	case l.gate.over != 0:
		soon, whole := l.gate.soon(boot), l.popped-l.inFlight-l.shelf.Len()-len(l.behind)
		if whole > soon/2 {
			return
		}
		n = min(n, int64(soon-whole))
	case l.stuckSince != 0:
		n = min(n, p.tries(l, boot))
	}
	if n <= 0 {
		return
	}
	p.keys = l.shelf.pop(int(n), p.keys[:0])
	for _, k := range p.keys {
		p.account.Force(bucket.Cost(0))
		p.beLate(bucket.Entry{Due: k.Due, Offset: k.Offset, Lane: l.id}, true)
	}
}

// tries is how many records are read back to see whether a target that has taken nothing
// takes something by now: one now and then, if the lane has none left to see it with.
func (p *partition) tries(l *lane, boot time.Duration) int64 {
	if l.waiting() > 0 || boot-l.tried < stuckLane {
		return 0
	}
	for _, at := range p.late {
		if at.lane == l.id {
			return 0
		}
	}
	l.tried = boot
	return 1
}

// moveUp lets what waited behind a shelf that is empty take its place, up to the first
// without payload that is too much: there the next shelf begins. Half of the places for what is
// late are left, since without any nothing falls due, for no target.
func (p *partition) moveUp(l *lane) {
	behind := l.behind
	l.behind = nil
	for i, e := range behind {
		switch {
		case len(e.Message) > 0:
			p.enqueue(l, e)
		case p.mustShelve(l) || len(p.late)-p.unshelved >= p.lateMost()/2:
			clear(behind[:i])
			l.behind = behind[i:]
			p.shelveBehind(l, mostlyBare(l.behind))
			return
		default:
			p.beLate(e, false)
		}
	}
}

// mostlyBare gives the longest beginning of which at least half has no payload: it is rather
// read back together than bit by bit.
func mostlyBare(entries []bucket.Entry) (n int) {
	bare := 0
	for i := range entries {
		if len(entries[i].Message) == 0 {
			bare++
		}
		if 2*bare > i {
			n = i + 1
		}
	}
	return n
}
