package targets

import (
	"cmp"
	"math"
	"slices"
	"time"

	"delay-scheduler/internal/targets/state"
)

const (
	// grantTime is how long a grant may be used after the writing of its report began. It must not exceed the shortest window.
	grantTime = time.Second
	// silentAfter is how long a member counts as taking part after its last report. It outlasts a few slow reports.
	silentAfter = 4 * time.Second
	// lendTime is how long others may use a member's equal part after its last report: until they find it silent and
	// their grants end, with a margin.
	lendTime = silentAfter + 2*grantTime
	// readBackTimeout is how long a member writes no further claims while it has not read its last ones back.
	readBackTimeout = 30 * time.Second
)

// grant is how many records this member may have in a target's window, as agreed through the state topic.
type grant struct {
	claimed int // what the last report asked for
	granted int
	later   int // replaces granted at laterAt, when other members' records have left the window
	laterAt time.Duration
}

func (g *grant) at(now time.Duration) int {
	if now >= g.laterAt {
		return max(g.granted, g.later)
	}
	return g.granted
}

// allowance returns how many records this process may have in the target's window now. The allowances of all
// processes, or their counts where those are higher, never add up to more than the limit.
func (l *Limiter) allowance(b *bucket, now time.Duration) int {
	lim := b.limit
	reporting, lent := now < l.readBack+grantTime, now < l.lentUntil+lim.length
	switch {
	case !reporting && lim.needsReports() && (lent || l.unreported):
		return 0
	case l.usesSlots(lim, now):
		if l.inSlot(lim) && (reporting || !lent) { // While the others still hear this member, they may return to claims.
			return 1
		}
		return 0
	case reporting:
		return b.at(now)
	case lent:
		return min(b.at(now), l.ownPart(lim, now))
	default:
		return l.ownPart(lim, now)
	}
}

// needsReports says that a new process does not wait out the window, and so relies on its predecessor's reports.
func (w window) needsReports() bool { return w.length > startWait }

// maxInFlight returns how many records without an outcome this process may have for a target. A member keeps to its equal
// part, because the others leave only that free if a slow broker delays its reports along with its records.
func (l *Limiter) maxInFlight(lim *limit) int {
	return cmp.Or(lim.part(l.seats.own, len(l.seats.names)), lim.n)
}

// claims returns the claims for the next report, and lowers this member's grants to them. It returns nil if the member cannot
// take part now. busy says that the claims need renewing within reportInterval.
func (l *Limiter) claims(now time.Duration) (r *state.Limits, busy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.limits) == 0 {
		return nil, false
	}
	if l.observe(now); !l.seats.known || now-l.unread < readBackTimeout {
		return nil, len(l.buckets) > 0
	}
	if slices.ContainsFunc(l.overflow, func(b *bucket) bool { return !b.idle(now) }) {
		return nil, false // The report has no room for all targets, so keep to the equal part for each.
	}
	l.survey(now)
	for i := range l.limits {
		l.noteSharing(&l.limits[i], now)
	}
	l.sequence++
	r = &state.Limits{Process: l.process, Sequence: l.sequence, Claims: map[string]state.Claim{}}
	if l.seats.own >= 0 {
		r.Seat = l.seats.names[l.seats.own]
	}
	for target, b := range l.buckets {
		c, soon := l.claim(target, b, now)
		b.claimed, b.granted, b.announced = c.Count, min(l.allowance(b, now), c.Count), c.Need > 0
		if b.later = min(b.later, c.Count); now >= b.laterAt || now >= l.readBack+grantTime {
			b.later = 0
		}
		c = b.addUsed(c, now)
		if busy = busy || soon || b.taken > 0; c != (state.Claim{}) {
			r.Claims[target] = c
		}
	}
	l.unread, l.lentUntil = now, now+writeTimeout+lendTime
	return r, busy
}

// written notes the end of the attempt to write the last claims. They may have been stored even if it failed.
func (l *Limiter) written(failed bool, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lentUntil = now + lendTime; failed {
		l.unread = never
	}
}

// noteSharing keeps claims and time slots apart, for a limit with fewer records in its window than the group has members.
func (l *Limiter) noteSharing(lim *limit, now time.Duration) {
	was := lim.blocked
	lim.blocked = lim.n < len(l.seats.names) && len(l.silent) > 0
	switch {
	case lim.blocked && l.sequence > 0:
		lim.sharedAt = max(lim.sharedAt, l.silentSince()) // After a stall, this member finds another silent before the others do.
		return
	case l.usesSlots(lim, now):
		lim.raiseAt = now + lim.length + settleMargin
	case was: // Let the other members leave their slots and report what they sent.
		lim.raiseAt = max(lim.raiseAt, now+grantTime)
	}
	lim.sharedAt = now
}

// capacity returns how much of a target's limit can be claimed: all but the equal parts of the silent members.
func (l *Limiter) capacity(target string, lim *limit) int {
	members := len(l.seats.names)
	if len(l.silent) == 0 {
		return lim.n
	}
	if _, demanded := l.demanded[target]; demanded || lim.n < members {
		return lim.part(l.seats.own, members) // A member of 0.2.0 takes more than its part if others leave theirs.
	}
	n := lim.n
	for _, i := range l.silent {
		n -= lim.part(i, members)
	}
	return n
}

// claim computes this member's claim for one target. soon says that it may send before the next heartbeat.
func (l *Limiter) claim(target string, b *bucket, now time.Duration) (c state.Claim, soon bool) {
	lim := b.limit
	used, waiting := b.used(now), b.queue.waiting(lim.n, now)
	if c.Need = waiting; lim.n > 1 {
		// Records for which the window has room before a higher claim could be granted need no more.
		c.Need = min(used+max(waiting-b.sends.leaving(now+grantTime/2), 0), lim.n)
	}
	if waiting == 0 {
		b.ticket = 0
	} else if b.ticket == 0 || b.ticket > l.offset+1 { // Offsets start again in a recreated topic.
		b.ticket = l.offset + 1
	}
	c.Ticket = b.ticket
	needs := []need{{c.Need, c.Ticket, l.process}}
	for _, p := range l.peers {
		if other, ok := p.Claims[target]; ok && now-p.read < 2*grantTime {
			needs = append(needs, need{min(other.Need, lim.n), other.Ticket, p.Process})
		}
	}
	share, spare := fairShare(l.capacity(target, lim), needs, l.process)
	if c.Count = share; now-b.asked <= idleAfter && lim.n > 1 {
		// Leave the idle members their part of what nobody needs, so that their first claim is granted at once.
		c.Count += spare / max(len(needs), len(l.seats.names))
	}
	soon = c.Count > 0 || c.Need > 0
	if lim.n == 1 {
		// Claim only shortly before sending. If this process ends, the others must assume that it has used its claim.
		if _, _, until := l.held(target, lim, now); max(until, b.sends.downTo(0), b.inherited, lim.raiseAt) > now+2*pollInterval {
			c.Count, soon = 0, false
		}
	}
	return c, soon
}

// addUsed adds to a claim the records that this process has beyond it. Those in flight raise its count, because nobody
// knows yet when they will leave the window.
func (b *bucket) addUsed(c state.Claim, now time.Duration) state.Claim {
	c.Count = max(c.Count, b.taken)
	if until := max(b.sends.downTo(c.Count-b.taken), b.inherited); until > now {
		c.Over, c.OverMillis = max(b.used(now)-c.Count, 1), (until - now + time.Millisecond - 1).Milliseconds()
	}
	return c
}

// held returns how much of a target's limit other processes have claimed, and how many records they have in the
// window beyond that until the given time.
func (l *Limiter) held(target string, lim *limit, now time.Duration) (claimed, over int64, until time.Duration) {
	until = never
	for _, p := range l.peers {
		c := p.Claims[target]
		if now < lim.end(p.sending) {
			claimed += int64(c.Count)
		}
		if at := p.overUntil(c, lim); at > now {
			over, until = over+int64(c.Over), max(until, at)
		}
	}
	return claimed, over, until
}

// grant raises this member's grants when it reads its last report back. It takes only what the reports before that one leave
// free, and every member whose report comes later leaves this one's claims free.
func (l *Limiter) grant(sequence int64, now time.Duration) {
	if sequence != l.sequence || l.unread == never {
		return
	}
	if l.readBack, l.unread = l.unread, never; now-l.readBack >= reportInterval {
		l.signal() // The next report has been waiting for this one.
	}
	l.survey(now)
	for target, b := range l.buckets {
		if now < b.limit.raiseAt {
			continue
		}
		claimed, over, until := l.held(target, b.limit, now)
		free := int64(l.capacity(target, b.limit)) - claimed
		b.granted = max(b.at(now), int(max(min(int64(b.claimed), free-over), 0)))
		b.later, b.laterAt = int(max(min(int64(b.claimed), free), 0)), until
	}
}

// need is what one process needs of a target's limit; see state.Claim.
type need struct {
	count   int
	ticket  int64
	process string
}

// fairShare returns a process's max-min fair share of capacity, and what is left when every need is met. If there is not
// one record for each process, those that have waited longest get one. It reorders needs.
func fairShare(capacity int, needs []need, process string) (share, spare int) {
	needs = slices.DeleteFunc(needs, func(n need) bool { return n.count == 0 })
	inTurns := len(needs) > capacity
	slices.SortFunc(needs, func(a, b need) int {
		order := cmp.Compare(a.count, b.count)
		if inTurns {
			order = cmp.Compare(cmp.Or(a.ticket, math.MaxInt64), cmp.Or(b.ticket, math.MaxInt64))
		}
		return cmp.Or(order, cmp.Compare(a.process, b.process))
	})
	for i, n := range needs {
		gets := min(n.count, capacity/(len(needs)-i))
		if inTurns {
			gets = min(capacity, 1)
		}
		if capacity -= gets; n.process == process {
			share = gets
		}
	}
	return share, capacity
}
