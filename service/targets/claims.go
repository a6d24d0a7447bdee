package targets

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/state"
)

const (
	// grantTime is how long a member's share of a rate limit is valid, counted from when the member began to write its request to
	// the state topic. It must not exceed the shortest time window of a rate limit, which is one second.
	grantTime = time.Second
	// silentAfter is how long after a member's last report the other members treat it as no longer reporting (silent). It is
	// long enough to tolerate a few slow reports.
	silentAfter = 4 * time.Second
	// lendTime is how long after a member's last report the other members may still use its default share of a rate limit (the
	// limit divided by the number of members). They take silentAfter to notice that its reports have stopped. Their shares then
	// expire within grantTime, and one more grantTime is a margin.
	lendTime = silentAfter + 2*grantTime
	// readBackTimeout is the longest that a member waits to read its own report back from the state topic. Until it has read the
	// report or this time has passed, it requests no new shares of the rate limits.
	readBackTimeout = 30 * time.Second
)

// grant is this member's share of one target's rate limit, in records per window, as agreed through the state topic.
type grant struct {
	claimed int // the share that this member's last report requested
	granted int
	later   int // the share that applies from the time laterAt, when other members' earlier sends stop counting against the limit
	laterAt time.Duration
}

func (g *grant) at(now time.Duration) int {
	if now >= g.laterAt {
		return max(g.granted, g.later)
	}
	return g.granted
}

// share returns what the group has granted to this member.
func (b *bucket) share(now time.Duration) int {
	if b.tenant != nil && b.limit.whole {
		return b.limit.n
	}
	return b.at(now)
}

// allowance returns this process's current share of the target's rate limit, in records per time window. The shares of all
// processes never add up to more than the limit. If a process has sent more than its share, what it sent counts instead.
func (l *Limiter) allowance(b *bucket, now time.Duration) int {
	lim := b.limit
	reporting := now < l.readBack+grantTime
	lent := now < l.lentUntil+lim.length
	switch {
	case l.seats.standby():
		return 0
	case !reporting && lim.needsReports() && (lent || l.unreported):
		return 0
	case l.usesSlots(lim, now):
		// Members take turns by the clock. Skip our turn if our reports fail now, but a recent one may have been stored: the
		// other members may have read it and stopped taking turns.
		if l.inSlot(lim) && (reporting || !lent) {
			return 1
		}
		return 0
	case reporting:
		return b.share(now)
	case lent && l.paged:
		// Some pages may have been stored. The others then still hear this member, while its claims on the other pages expire.
		return 0
	case lent:
		return min(b.share(now), l.ownPart(lim, now))
	default:
		return l.ownPart(lim, now)
	}
}

// needsReports reports whether a process must stop sending under this rate limit when it cannot write to the state topic. That
// is so if the limit's time window is longer than a restarted process waits (startWait). Only the state topic can then tell the
// restarted process which earlier sends still count against the limit.
func (w window) needsReports() bool { return w.length > startWait }

// maxInFlight returns the most unacknowledged records that this process may have for a target: the rate limit divided by the
// number of owners. If a slow broker holds up this member's reports, the other members reserve only that share for it. More
// unacknowledged records could then exceed the limit when the broker appends them.
func (l *Limiter) maxInFlight(lim *limit) int {
	return cmp.Or(l.seats.ownerPart(lim, l.seats.own), lim.n)
}

// claims returns the pages of this member's next report, with the shares of the rate limits that it requests, or nil if it
// cannot make requests now. If the member requests less than it has, its share is lowered at once. busy is true if another report
// is needed within reportInterval.
func (l *Limiter) claims(now time.Duration) (pages []*state.Limits, busy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.limits) == 0 {
		return nil, false
	}
	l.observe(now)
	if !l.seats.known || now-l.unread < readBackTimeout {
		return nil, len(l.buckets) > 0
	}
	if slices.ContainsFunc(l.overflow, func(b *bucket) bool { return b.used(now) > 0 }) {
		return nil, false // No report can mention these records, so keep the default shares, within which they were sent.
	}
	l.survey(now)
	for i := range l.limits {
		l.noteSharing(&l.limits[i], now)
	}
	role := l.role(now)
	wasQuiet := l.quiet
	l.quiet = !l.mustReport(role, now)
	if l.quiet {
		return nil, false
	}
	if wasQuiet {
		wait.Signal(l.resumed)
	}
	promoted := wasQuiet && now-l.seats.joined > startWait
	l.sequence++
	if !l.beyondPart() {
		l.reportedOwners = len(l.seats.owners)
	}
	l.alone = l.isAlone(now)
	pages = l.newPages(role, promoted)
	for target, b := range l.buckets {
		if l.alone && b.tenant != nil && b.limit.whole {
			b.grant = grant{}
			b.announced = false
			busy = true
			continue
		}
		c, soon := l.claim(target, b, now)
		b.claimed = c.Count
		b.granted = min(l.allowance(b, now), c.Count)
		b.announced = c.Need > 0
		b.later = min(b.later, c.Count)
		if now >= b.laterAt || now >= l.readBack+grantTime {
			b.later = 0
		}
		c = b.addUsed(c, now)
		busy = busy || soon || b.taken > 0
		if c != (state.Claim{}) {
			pages[b.page].SetClaim(target, c)
			for _, alias := range b.aliases {
				pages[b.page].SetClaim(alias, c)
			}
		}
		if soon && b.tenant != nil {
			l.batchUntil = now + batchTime
		}
	}
	for i := range l.limits {
		l.limits[i].whole = l.limits[i].whole && l.alone
	}
	l.addRelayed(pages[0], now)
	l.paged = len(pages) > 1
	l.unread = now
	l.lentUntil = now + writeTimeout + lendTime
	return pages, busy
}

// written notes that this member has finished writing its request for shares of the rate limits. The other members may then use
// its equal part of each limit, for the duration lendTime. That also applies if the write failed, because the request may have
// been stored anyway.
func (l *Limiter) written(failed bool, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lentUntil = now + lendTime
	if failed {
		l.unread = longAgo
		l.owesReports = true
	}
}

// noteSharing handles a rate limit that allows fewer records per time window than the group has owners. Members normally share
// it by requests in the state topic, but take turns by the clock if one member stops reporting. noteSharing sets the waits that
// keep the two methods from overlapping.
func (l *Limiter) noteSharing(lim *limit, now time.Duration) {
	was := lim.blocked
	lim.blocked = lim.n < len(l.seats.owners) && len(l.silent) > 0
	switch {
	case lim.blocked && l.sequence > 0:
		// Count the wait before members take turns from the last report of the member that stopped reporting, not from now. After
		// a stall, we may notice the missing reports before the other members do.
		lim.sharedAt = max(lim.sharedAt, l.silentSince())
		return
	case l.usesSlots(lim, now):
		lim.raiseAt = now + lim.length + settleMargin
	case was: // All members report again. Give them time to stop taking turns by the clock, and to report what they sent.
		lim.raiseAt = max(lim.raiseAt, now+grantTime)
	}
	lim.sharedAt = now
}

// capacity returns how much of a limit the reporting members may divide among themselves. That is the whole limit,
// minus the part of each owner that does not report (l.silent), and what else is reserved.
func (l *Limiter) capacity(lim *limit, now time.Duration) int {
	if len(l.silent) > 0 && lim.n < len(l.seats.owners) {
		return 0
	}
	n := lim.n - l.reserved(lim, now)
	for _, i := range l.silent {
		reported := l.senders[l.seats.names[i]].reportedPart(lim, len(l.seats.owners))
		n -= max(l.seats.ownerPart(lim, i), reported)
	}
	return max(n, 0)
}

// claim computes the share of one target's limit that this member requests in its next report. soon says that the member is
// sending or about to send, and so must report at the short interval.
func (l *Limiter) claim(target string, b *bucket, now time.Duration) (c state.Claim, soon bool) {
	if l.seats.standby() {
		return c, false
	}
	lim := b.limit
	used := b.used(now)
	if b.tenant != nil && b.tenant.unserved && b.active(now) {
		// Keep the place in line, or under a slow rate the same member could win every window.
		b.tenant.until = max(b.tenant.until, l.opensAt(target, lim, now)+demandTime)
	}
	waiting := b.waiting(now)
	c.Need = waiting
	if lim.n > 1 {
		// Some earlier sends are about to stop counting against the limit, which makes room for as many waiting records. Request
		// nothing for those records: they will be sent before a larger share could be granted.
		c.Need = min(used+max(waiting-b.sends.leaving(now+grantTime/2), 0), lim.n)
	}
	if waiting == 0 {
		b.ticket = 0
	} else if b.ticket == 0 || b.ticket > l.offset+1 {
		// Take a place in line for a share. The place is an offset of the state topic, so renew it if that topic was recreated.
		b.ticket = l.offset + 1
	}
	c.Ticket = b.ticket
	needs := []need{{c.Need, c.Ticket, l.process}}
	for _, p := range l.peers {
		if other := l.claimOf(p, target); other.Need > 0 && now-p.read < 2*grantTime {
			needs = append(needs, need{min(other.Need, lim.n), other.Ticket, p.Process})
		}
	}
	share, spare := fairShare(l.capacity(lim, now), needs, l.process)
	c.Count = share
	if b.active(now) && lim.n > 1 {
		// Add only this member's fraction of the spare capacity, which no member needs now. The rest stays free, so that a member
		// that begins to send gets a share at once.
		c.Count += spare / max(len(needs), len(l.seats.owners))
	}
	soon = c.Count > 0 || c.Need > 0
	if lim.n == 1 {
		// The limit allows one record per time window, so request it only shortly before sending. If this process crashed while it
		// held the share, the other members would have to assume that it had sent, and wait a whole window.
		if _, _, until := l.held(target, lim, now); max(until, b.sends.downTo(0), b.inherited, lim.raiseAt) > now+2*pollInterval {
			c.Count = 0
			soon = false
		}
	}
	return c, soon
}

// addUsed makes c, a request for a share of the rate limit, cover the records that already count against the limit. It raises the
// requested share (c.Count) to at least the number in flight, because nobody knows when those will stop counting. Sent records
// that exceed the share are reported in c.Over.
func (b *bucket) addUsed(c state.Claim, now time.Duration) state.Claim {
	c.Count = max(c.Count, b.taken)
	if until := max(b.sends.downTo(c.Count-b.taken), b.inherited); until > now {
		c.Over = max(b.used(now)-c.Count, 1)
		c.OverMillis = (until - now + time.Millisecond - 1).Milliseconds()
	}
	return c
}

// held returns how much of a target's rate limit other processes occupy. claimed is the sum of their requested shares, and over
// is how many records they have sent beyond those shares. until is when those excess records stop counting against the limit.
func (l *Limiter) held(target string, lim *limit, now time.Duration) (claimed, over int64, until time.Duration) {
	until = longAgo
	shortTenant := strings.Contains(target, "/") && !lim.needsReports()
	for _, p := range l.peers {
		c := l.claimOf(p, target)
		if p.Alone && shortTenant {
			c.Count = lim.n
		}
		if now < lim.end(p.sending) {
			claimed += int64(c.Count)
		}
		if at := p.overUntil(c, lim); at > now {
			over += int64(c.Over)
			until = max(until, at)
		}
	}
	return claimed, over, until
}

// grant is called when this member reads its own report back from the state topic. It raises the member's shares of the rate
// limits toward what the report requested, as far as earlier reports leave room. All members do this, so the shares add up to at
// most the limit.
func (l *Limiter) grant(sequence int64, now time.Duration) {
	if sequence != l.sequence || l.unread == longAgo {
		return
	}
	l.readBack = l.unread
	l.unread = longAgo
	if now-l.readBack >= reportInterval {
		l.signal() // Wake the reporter: it could not write the next report until this one was read.
	}
	l.survey(now)
	l.grantWhole(now)
	for target, b := range l.buckets {
		if now < b.limit.raiseAt {
			continue
		}
		claimed, over, until := l.held(target, b.limit, now)
		free := int64(l.capacity(b.limit, now)) - claimed
		b.granted = max(b.at(now), int(max(min(int64(b.claimed), free-over), 0)))
		b.later = int(max(min(int64(b.claimed), free), 0))
		b.laterAt = until
	}
}

// need is how many records per window one process wants to send to a target; see state.Claim.
type need struct {
	count   int
	ticket  int64
	process string
}

// fairShare divides capacity among needs by max-min fairness. It returns the given process's share, and the
// capacity that is left over. If there are more processes than capacity, those that have waited longest get one
// record each. It reorders needs.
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
		capacity -= gets
		if n.process == process {
			share = gets
		}
	}
	return share, capacity
}
