package targets

import (
	"slices"
	"time"
)

const (
	// settleMargin is added to waits after a rebalance, because the members do not all notice the rebalance at the same moment.
	settleMargin = 250 * time.Millisecond
	// observeInterval is how long the list of the group's members is cached. It is well below settleMargin.
	observeInterval = 10 * time.Millisecond
	// startWait is the longest that a new member waits before it takes a share of a rate limit. The previous process may have sent
	// records without reporting them, and the wait lets those stop counting against the limit.
	startWait = 2 * time.Second
	// minSlot is the shortest time slot when members take turns to send (see usesSlots). A lane that waits for the rate limit
	// tries at least twice in this time, so it does not miss its slot.
	minSlot = 2 * maxRetry
)

// seats is this process's view of the consumer group's members. Their number and this process's index among them decide its
// default share of each rate limit.
type seats struct {
	names    []string // sorted
	owners   []string // those of names that have partitions
	unowned  bool     // no member is known to have partitions, so owners has all names
	own      int      // the index of this process in names, or -1 if it is not a member (a Guest)
	member   string   // this process's member id
	known    bool     // names is up to date for the group's current generation
	observed time.Duration
	joined   time.Duration // when member was first observed
}

func (s *seats) same(other *seats) bool {
	sameMembers := slices.Equal(s.names, other.names) && slices.Equal(s.owners, other.owners)
	return sameMembers && s.member == other.member && s.unowned == other.unowned
}

// limit is one entry of targets.limits, with the state that all targets under that entry share.
type limit struct {
	window
	index int  // in targets.limits
	whole bool // this member has been granted the whole rate of each tenant, without a claim for each; see grantWhole

	// settling is this member's default share of the limit until settledAt. It may be lower than usual, because records that other
	// members sent before the last rebalance may still count against the limit.
	settling  int
	settledAt time.Duration
	raiseAt   time.Duration // no share may grow before this time, because unreported sends may still count against the limit
	sharedAt  time.Duration // when the members could last divide this limit through the state topic
	blocked   bool          // the state topic cannot divide this limit now: a silent member may be using time slots

	left      int // how many records of former owners may count against the limit until leftUntil; see reserveLeft
	leftUntil time.Duration
}

// observe refreshes the cached list of the group's members. After a change, this member's shares of the rate limits may not
// grow for a while, because records sent under the old shares may still count against the limits.
func (l *Limiter) observe(now time.Duration) {
	s := &l.seats
	if s.known && now-s.observed < observeInterval {
		return
	}
	names, owners, own, known := l.group.Seats()
	s.known = known
	s.observed = now
	next := seats{names: names, owners: owners, own: own, member: l.group.MemberID(), known: true, observed: now, joined: s.joined}
	if len(owners) == 0 && len(names) > 0 {
		next.owners = names
		next.unowned = true
	}
	if !known || next.same(s) {
		return
	}
	if next.member != s.member {
		next.joined = now
	}
	if next.member != s.member || !s.standby() { // A new process's predecessor may have been an owner.
		l.owesReports = true
	}
	var silentLeft []int
	for i, name := range s.names {
		if !s.owns(name) || next.owns(name) {
			continue
		}
		former := l.senders[name]
		former.at = now
		l.senders[name] = former
		if i != s.own && !l.hears(name, now) {
			silentLeft = append(silentLeft, i)
		}
	}
	for i := range l.limits {
		l.delayClaims(&l.limits[i], &next, silentLeft, now)
		l.delayPart(&l.limits[i], &next, now)
	}
	*s = next
	l.signal()
}

// delayClaims keeps this member from claiming what may have been sent without reports before the group changed. silentLeft has the
// indexes of the silent owners that are no longer owners.
func (l *Limiter) delayClaims(lim *limit, next *seats, silentLeft []int, now time.Duration) {
	s := &l.seats
	settled := now + lim.length + settleMargin
	hadParts := lim.n >= len(s.owners)
	switch {
	case l.usesSlots(lim, now):
		lim.raiseAt = settled
	case next.member != s.member, s.standby() && !hadParts:
		lim.raiseAt = max(lim.raiseAt, min(settled, now+startWait+settleMargin))
	case s.standby():
		l.reserveLeft(lim, silentLeft, now)
	case len(silentLeft) > 0 && hadParts:
		lim.raiseAt = settled
	}
}

// delayPart keeps this member's default share from growing until the others' records from before the change have left the window.
func (l *Limiter) delayPart(lim *limit, next *seats, now time.Duration) {
	s := &l.seats
	mayHaveStoodBy := s.standby() || s.unowned && !next.unowned
	switch {
	case next.member != s.member, mayHaveStoodBy:
		lim.settling = 0
	case next.own != s.own || len(next.names) != len(s.names):
		lim.settling = min(l.ownPart(lim, now), lim.part(next.own, len(next.names)))
	default:
		return
	}
	lim.settledAt = now + lim.length + settleMargin
}

// part returns the default share of the rate limit for the member at an index. The limit's w.n records are divided among the
// members as evenly as possible. If there are more members than records, every share is 0.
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

// usesSlots reports whether the members must take turns to send, in time slots of the wall clock. They must if the rate limit
// allows fewer records per time window than there are members, and sharing it through the state topic has been impossible for a
// while.
func (l *Limiter) usesSlots(lim *limit, now time.Duration) bool {
	return lim.n < len(l.seats.names) && now >= max(lim.settledAt, lim.sharedAt+lendTime+lim.length)
}

// inSlot reports whether the current time slot is this member's, so that it may send one record. For a limit of n records per
// period, each slot belongs to n members, in rotation. The gap between two slots is that period plus half a slot, which
// allows for clock skew between members.
func (l *Limiter) inSlot(lim *limit) bool {
	slot := max(minSlot, lim.length/20)
	cycle := slot + lim.length + slot/2
	members := int64(len(l.seats.names))
	wall := time.Duration(l.wall().UnixNano())
	first := int64(wall/cycle) % members * int64(lim.n) % members
	return l.seats.known && l.seats.own >= 0 && wall%cycle < slot && (int64(l.seats.own)-first+members)%members < int64(lim.n)
}
