package scheduler

import (
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// apart says that a lane is that of one partition of its target.
func (n *laneName) apart() bool { return n.part.Of != 0 }

// divides says that a lane is that of one partition of another one's target.
func (l *lane) divides(whole *lane) bool {
	name := l.laneName
	name.part = whole.part
	return name == whole.laneName
}

// partLane finds the lane for one partition of a lane's target.
func (p *partition) partLane(whole *lane, part delay.Part) *lane {
	name := whole.laneName
	name.part = part
	l := p.lanes.get(name)
	if l.pending == 0 {
		l.hash = p.tracker.Part(whole.hash, offset.Part(part))
	}
	return l
}

// partsOf are the partitions of a target for which records wait by themselves: those that
// are in trouble, and those that were, until all have left that waited for it.
func (p *partition) partsOf(l *lane) []delay.Part {
	parts := p.port.Apart(l.target)
	for _, own := range p.lanes.parts {
		if own.divides(l) && own.popped > own.inFlight && !slices.Contains(parts, own.part) {
			parts = append(slices.Clip(parts), own.part)
		}
	}
	return parts
}

// sortOut decides which lane records belong to. Of those that are next for a target it takes
// away what is for a partition in trouble, to wait by itself, and gives the others.
func (p *partition) sortOut(l *lane, next []bucket.Entry) []bucket.Entry {
	if l.dead || l.apart() {
		return next
	}
	parts := p.partsOf(l)
	if len(parts) == 0 {
		return next
	}
	back := len(l.again) > 0
	var away []bucket.Entry
	stay := len(next)
	for _, e := range slices.Backward(next) {
		key := delay.KeyHash(e.Message.Key())
		if at := slices.IndexFunc(parts, func(part delay.Part) bool { return part.Takes(key) }); at >= 0 {
			away = append(away, p.rename(l, e, parts[at]))
			continue
		}
		stay--
		next[stay] = e
	}
	l.took(stay)
	p.lanes.release(l)
	p.setApart(away, back)
	if stay == len(next) {
		return nil
	}
	return l.next(len(next) - stay)
}

// rename moves a record's accounts from a target's lane to that of a partition.
func (p *partition) rename(l *lane, e bucket.Entry, part delay.Part) bucket.Entry {
	own := p.partLane(l, part)
	p.tracker.Move(e.Offset, l.key(e.Due), l.hash, own.hash)
	l.pending--
	l.popped--
	own.pending++
	own.popped++
	e.Lane = own.id
	return e
}

// setApart lets records, the last one first, wait for their partitions. Returned and refetched
// records (back) may belong anywhere among those that wait there already.
func (p *partition) setApart(away []bucket.Entry, back bool) {
	returned := map[*lane][]bucket.Entry{}
	for _, e := range slices.Backward(away) {
		own := p.lanes.byID[e.Lane]
		if back {
			returned[own] = append(returned[own], e)
		} else {
			p.enqueue(own, e)
		}
	}
	for own, entries := range returned {
		p.insert(own, entries)
	}
}

// sendTo offers records to what the lane stands for.
func (p *partition) sendTo(l *lane, batch []bucket.Entry) int {
	switch {
	case l.dead:
		return p.port.SendDeadLetters(batch)
	case l.apart():
		return p.port.SendPart(l.target, l.part, batch)
	}
	return p.port.Send(l.target, batch)
}

// read tells the completed set of a record and says whether it is done already. After a
// restart it may belong to a partition that was in trouble.
func (p *partition) read(rec *delay.Record, l *lane, due int64, fromRules bool) (*lane, bool) {
	if !p.tracker.Divided() {
		return l, p.tracker.Read(rec.Offset, l.key(due), l.hash, fromRules)
	}
	in, done := p.tracker.ReadKeyed(rec.Offset, l.key(due), l.hash, delay.KeyHash(rec.Key), fromRules)
	part, ok := p.tracker.PartOf(in)
	if done || !ok {
		return l, done
	}
	own := p.partLane(l, delay.Part(part))
	p.lanes.release(l)
	return own, false
}

// overtook tells the completed set of a record that went its target's way, if others may
// still wait for the same partition.
func (p *partition) overtook(l *lane, e *bucket.Entry) {
	for _, own := range p.lanes.parts {
		if own.divides(l) && own != l && own.part.Takes(delay.KeyHash(e.Message.Key())) {
			p.tracker.Overtaken(e.Offset, l.key(e.Due), own.hash)
		}
	}
}
