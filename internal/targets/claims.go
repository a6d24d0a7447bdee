package targets

import (
	"cmp"
	"math"
	"slices"
	"time"

	"delay-scheduler/internal/targets/state"
)

const (
	// grantTime is how long a member may use its granted share of a rate limit, counted from when it began to write the report
	// that requested the share. It must not exceed the shortest rate-limit window, which is one second.
	grantTime = time.Second
	// silentAfter is how long after a member's last report the other members treat it as no longer reporting (silent). It is
	// long enough to tolerate a few slow reports.
	silentAfter = 4 * time.Second
	// lendTime is how long after a member's last report other members may still be using its default share (the limit divided by
	// the number of members). They need silentAfter to notice that it has stopped reporting, and grantTime for their grants to
	// expire. The second grantTime is a margin.
	lendTime = silentAfter + 2*grantTime
	// readBackTimeout is the longest that a member waits to read its own report back from the state topic. Until it has read the
	// report or this time has passed, it requests no new shares of the rate limits.
	readBackTimeout = 30 * time.Second
)

// grant is this member's share of one target's rate limit, in records per window, as agreed through the state topic.
type grant struct {
	claimed int // the share that this member's last report requested
	granted int
	later   int // the share from laterAt on, when other members' earlier sends no longer count against the limit
	laterAt time.Duration
}

func (g *grant) at(now time.Duration) int {
	if now >= g.laterAt {
		return max(g.granted, g.later)
	}
	return g.granted
}

// allowance returns this process's current share of the target's rate limit, in records per window. The shares of all
// processes never add up to more than the limit. That holds even if a process that has already sent more than its share is
// counted with what it sent.
func (l *Limiter) allowance(b *bucket, now time.Duration) int {
	lim := b.limit
	reporting, lent := now < l.readBack+grantTime, now < l.lentUntil+lim.length
	switch {
	case !reporting && lim.needsReports() && (lent || l.unreported):
		return 0
	case l.usesSlots(lim, now):
		if l.inSlot(lim) && (reporting || !lent) { // Skip the slot if others may have seen a recent report of ours: they may have stopped using slots.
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

// needsReports reports whether a process may send under this limit only while it can write reports to the state topic. That
// applies to windows longer than startWait: a restarted process does not wait that long, so it must learn from the reports
// what was sent before the restart.
func (w window) needsReports() bool { return w.length > startWait }

// maxInFlight returns how many unacknowledged records this process may have for a target: its default share, which is the
// limit divided by the number of members. A slow broker can delay the member's records and its reports together. The other
// members then see no reports from it, and leave only its default share unused.
func (l *Limiter) maxInFlight(lim *limit) int {
	return cmp.Or(lim.part(l.seats.own, len(l.seats.names)), lim.n)
}

// claims returns this member's requests for shares of the rate limits (claims), for its next report to the state topic. It
// lowers each current share to at most the requested one. It returns nil if the member cannot make requests now. busy says
// that the next report is needed within reportInterval.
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
		return nil, false // There are more targets than fit in a report, so use the default share for each.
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

// written records that the write of a report with claims (requests for rate-limit shares) has finished. Even a failed write
// may have been stored, so other members may use this member's default shares for lendTime in either case.
func (l *Limiter) written(failed bool, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lentUntil = now + lendTime; failed {
		l.unread = never
	}
}

// noteSharing handles a limit that allows fewer records per window than the group has members. Members share such a limit by
// requests in the state topic or, if one member stops reporting, by taking turns in time slots. noteSharing sets the waits
// that keep the two methods from being used at the same time.
func (l *Limiter) noteSharing(lim *limit, now time.Duration) {
	was := lim.blocked
	lim.blocked = lim.n < len(l.seats.names) && len(l.silent) > 0
	switch {
	case lim.blocked && l.sequence > 0:
		lim.sharedAt = max(lim.sharedAt, l.silentSince()) // Count from the silent member's last report. If we were stalled, we may consider it silent before the other members do.
		return
	case l.usesSlots(lim, now):
		lim.raiseAt = now + lim.length + settleMargin
	case was: // Give the other members time to stop using time slots and to report what they sent.
		lim.raiseAt = max(lim.raiseAt, now+grantTime)
	}
	lim.sharedAt = now
}

// capacity returns how much of a target's limit the reporting members may divide among themselves. That is the whole limit,
// minus the default share of each member that does not report (l.silent).
func (l *Limiter) capacity(target string, lim *limit) int {
	members := len(l.seats.names)
	if len(l.silent) == 0 {
		return lim.n
	}
	if _, demanded := l.demanded[target]; demanded || lim.n < members {
		return lim.part(l.seats.own, members) // Use only our default share: a 0.2.0 member that sends here may take more than its own.
	}
	n := lim.n
	for _, i := range l.silent {
		n -= lim.part(i, members)
	}
	return n
}

// claim computes the share of one target's limit that this member requests in its next report. soon says that the member is
// sending or about to send, and so must report at the short interval.
func (l *Limiter) claim(target string, b *bucket, now time.Duration) (c state.Claim, soon bool) {
	lim := b.limit
	used, waiting := b.used(now), b.queue.waiting(lim.n, now)
	if c.Need = waiting; lim.n > 1 {
		// Do not count the waiting records that can take the place of sends that are about to leave the window. They will be sent
		// before a larger share could be granted.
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
		// Take only a fraction of the unneeded capacity. The rest stays free, so that an idle member gets a share at once
		// when it asks.
		c.Count += spare / max(len(needs), len(l.seats.names))
	}
	soon = c.Count > 0 || c.Need > 0
	if lim.n == 1 {
		// With one record per window, request the share only shortly before sending. If this process crashed while it had the share,
		// the other members would have to assume that it had sent, and wait a whole window.
		if _, _, until := l.held(target, lim, now); max(until, b.sends.downTo(0), b.inherited, lim.raiseAt) > now+2*pollInterval {
			c.Count, soon = 0, false
		}
	}
	return c, soon
}

// addUsed makes the claim c cover the records that already count against the limit. c.Count is raised to the
// number in flight, because it is unknown when those will stop counting. Sent records beyond c.Count go into
// c.Over, with the time for which they still count.
func (b *bucket) addUsed(c state.Claim, now time.Duration) state.Claim {
	c.Count = max(c.Count, b.taken)
	if until := max(b.sends.downTo(c.Count-b.taken), b.inherited); until > now {
		c.Over, c.OverMillis = max(b.used(now)-c.Count, 1), (until - now + time.Millisecond - 1).Milliseconds()
	}
	return c
}

// held returns how much of a target's limit other processes occupy. claimed is the sum of their requested shares. over
// counts the records that they have sent beyond those shares, which count against the limit up to the time until.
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

// grant raises this member's shares of the rate limits when it reads its own latest report back from the state
// topic. It takes only what the earlier reports in the topic leave free. Members whose reports come later do the
// same, so the shares never exceed the limit.
func (l *Limiter) grant(sequence int64, now time.Duration) {
	if sequence != l.sequence || l.unread == never {
		return
	}
	if l.readBack, l.unread = l.unread, never; now-l.readBack >= reportInterval {
		l.signal() // Wake the reporter: it could not write the next report until this one was read.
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
		if capacity -= gets; n.process == process {
			share = gets
		}
	}
	return share, capacity
}
