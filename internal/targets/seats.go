package targets

import (
	"slices"
	"time"
)

const (
	// settleMargin covers the time by which members notice a new generation of the group one after another.
	settleMargin = 250 * time.Millisecond
	// observeInterval is how long the group's members are taken to be unchanged. It is well below settleMargin.
	observeInterval = 10 * time.Millisecond
	// startWait is the longest that a new member waits for records of which the state topic says nothing to leave the window.
	startWait = 2 * time.Second
	// minSlot is the shortest time slot. A waiting lane asks twice in it.
	minSlot = 2 * maxRetry
)

// seats is this process's view of the group, from which it derives its equal part of each limit.
type seats struct {
	names    []string // sorted
	own      int      // the index of this process, or -1 for a guest
	member   string   // this process's member id
	known    bool     // the view is that of the current generation
	observed time.Duration
}

// limit is one entry of targets.limits, with the times that govern all its targets.
type limit struct {
	window

	// Until settledAt, this member's equal part is settling: other members' records from before the last
	// change of the group may still be in the window.
	settling  int
	settledAt time.Duration
	raiseAt   time.Duration // no grant grows before this time, because the window may hold records that nobody has reported
	sharedAt  time.Duration // when this member last made claims that all members take part in
	blocked   bool          // it last could not, because a silent member may use time slots
}

// observe notices a change of the group.
func (l *Limiter) observe(now time.Duration) {
	s := &l.seats
	if s.known && now-s.observed < observeInterval {
		return
	}
	names, own, known := l.group.Seats()
	member := l.group.MemberID()
	s.known, s.observed = known, now
	if !known || member == s.member && slices.Equal(names, s.names) {
		return
	}
	first := member != s.member
	silentLeft := slices.ContainsFunc(s.names, func(name string) bool { return !slices.Contains(names, name) && !l.hears(name, now) })
	for i := range l.limits {
		lim := &l.limits[i]
		settled := now + lim.length + settleMargin
		switch {
		case l.usesSlots(lim, now), !first && silentLeft && lim.n >= len(s.names):
			lim.raiseAt = settled
		case first:
			lim.raiseAt = max(lim.raiseAt, min(settled, now+startWait+settleMargin))
		}
		switch {
		case first:
			lim.settling, lim.settledAt = 0, settled
		case own != s.own || len(names) != len(s.names):
			lim.settling, lim.settledAt = min(l.ownPart(lim, now), lim.part(own, len(names))), settled
		}
	}
	s.names, s.own, s.member = names, own, member
	l.signal()
}

// part returns the equal part of the member at an index. The parts add up to n, unless there are more members than that.
func (w window) part(index, members int) int {
	switch {
	case index < 0 || w.n < members:
		return 0
	case index < w.n%members:
		return w.n/members + 1
	}
	return w.n / members
}

func (l *Limiter) ownPart(lim *limit, now time.Duration) int {
	switch {
	case !l.seats.known:
		return 0
	case now < lim.settledAt:
		return lim.settling
	}
	return lim.part(l.seats.own, len(l.seats.names))
}

// usesSlots reports whether the members take turns by the clock: they outnumber the window's records, and cannot agree
// through the state topic.
func (l *Limiter) usesSlots(lim *limit, now time.Duration) bool {
	return lim.n < len(l.seats.names) && now >= max(lim.settledAt, lim.sharedAt+lendTime+lim.length)
}

// inSlot reports whether this member may send one record now. Each time slot belongs to n members in turn. Between two slots lie
// a whole window and half a slot, by which the members' clocks may differ.
func (l *Limiter) inSlot(lim *limit) bool {
	slot := max(minSlot, lim.length/20)
	cycle, members := slot+lim.length+slot/2, int64(len(l.seats.names))
	wall := time.Duration(l.wall().UnixNano())
	first := int64(wall/cycle) % members * int64(lim.n) % members
	return l.seats.known && l.seats.own >= 0 && wall%cycle < slot && (int64(l.seats.own)-first+members)%members < int64(lim.n)
}
