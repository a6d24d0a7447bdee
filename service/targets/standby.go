package targets

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/service/cluster/state"
)

// A standby is a member without partitions. It sends nothing, so it writes no reports, and no part of a limit stays free for it.

const (
	// formerOwnerFor is how long a part stays free for a member that has lost its partitions, unless it reports that it has no
	// records in flight. It is longer than a broker takes to answer or time out a write.
	formerOwnerFor = time.Minute
	// quietReadGap is the time between a standby's reads of the state topic. It confirms a pause up to twice that much later.
	quietReadGap = 250 * time.Millisecond
)

// sender is a member that may have sent records, and has not reported as a standby since.
type sender struct {
	at       time.Duration // when it last reported or had partitions
	wasOwner bool          // its last report had state.RoleOwner
	owners   int           // as in its last report
}

// reportedPart returns the most records that the member may have in flight by its last report. That exceeds its present part if
// the group has gained owners since.
func (s sender) reportedPart(lim *limit, owners int) int {
	hasGrown := 0 < s.owners && s.owners < owners
	if !s.wasOwner || !hasGrown {
		return 0
	}
	return lim.part(0, s.owners)
}

// owns reports whether the named member has partitions.
func (s *seats) owns(name string) bool {
	_, found := slices.BinarySearch(s.owners, name)
	return found
}

// standby reports whether this process is a member without partitions.
func (s *seats) standby() bool { return s.own >= 0 && !s.owns(s.names[s.own]) }

// ownerPart returns a member's part of a limit that is divided among the owners. It is never below its part among all members.
func (s *seats) ownerPart(lim *limit, index int) int {
	if index < 0 {
		return 0
	}
	return lim.part(slices.Index(s.owners, s.names[index]), len(s.owners))
}

// noteRole records what a report says about its writer.
func (l *Limiter) noteRole(p *peer) {
	_, known := l.senders[p.Seat]
	switch {
	case p.Role == state.RoleStandby:
		delete(l.senders, p.Seat)
	case known || len(l.senders) < maxPeers:
		l.senders[p.Seat] = sender{at: p.read, wasOwner: p.Role == state.RoleOwner, owners: p.Owners}
	}
}

// beyondPart reports whether records that were handed over under a larger part are still in flight.
func (l *Limiter) beyondPart() bool {
	for _, b := range l.buckets {
		if b.taken > l.maxInFlight(b.limit) {
			return true
		}
	}
	return false
}

// role returns the role for this process's next report.
func (l *Limiter) role(now time.Duration) state.Role {
	counting := false
	for _, b := range l.buckets {
		counting = counting || b.used(now) > 0
	}
	if l.seats.standby() && !counting {
		return state.RoleStandby
	}
	return state.RoleOwner
}

// mustReport reports whether a process in the given role writes a report now.
func (l *Limiter) mustReport(role state.Role, now time.Duration) bool {
	if role != state.RoleStandby || l.owesReports {
		l.owesReports = false
		l.reportUntil = now + silentAfter // Several reports as a standby follow, for the members that notice the rebalance late.
	}
	return now < l.reportUntil
}

// delayRead waits if this member writes no reports, so that it fetches the others' together and not one by one.
func (l *Limiter) delayRead(ctx context.Context) {
	l.mu.Lock()
	quiet := l.quiet
	l.mu.Unlock()
	if !quiet {
		return
	}
	select {
	case <-time.After(quietReadGap):
	case <-l.resumed:
	case <-ctx.Done():
	}
}

// reserved returns how much of a limit stays free for records that no claim covers, other than those of silent owners.
func (l *Limiter) reserved(lim *limit, now time.Duration) (n int) {
	for _, i := range l.silentFormer {
		if s := l.senders[l.seats.names[i]]; s.wasOwner {
			n += max(lim.part(0, len(l.seats.owners)), s.reportedPart(lim, len(l.seats.owners)))
		} else {
			n += lim.part(0, len(l.seats.names))
		}
	}
	if now < lim.leftUntil {
		n += lim.left
	}
	return n
}

// reserveLeft keeps free what the owners at the given indexes may have sent without reports, before they left. A standby cannot
// tell whether they were reporting. If it waited a window like a new process, it would take over later.
func (l *Limiter) reserveLeft(lim *limit, left []int, now time.Duration) {
	if now >= lim.leftUntil {
		lim.left = 0
	}
	for _, i := range left {
		lim.left += max(lim.part(i, len(l.seats.names)), 1) // A time slot has one record.
		lim.leftUntil = now + lim.unreportedFor() + settleMargin
	}
}

// unreportedFor returns how long to wait for records that another process may have sent without a report. Under a long window of
// one record, nobody sends without one (see needsReports).
func (w window) unreportedFor() time.Duration {
	if w.n == 1 {
		return min(w.length, startWait)
	}
	return w.length
}
