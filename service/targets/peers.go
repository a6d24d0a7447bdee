package targets

import (
	"maps"
	"slices"
	"time"

	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/state"
)

const (
	// clockSkew is how far another member's clock may be behind ours. It is used only to estimate the age of the reports that
	// are already in the state topic when this process loads it.
	clockSkew = time.Second
	// maxPeers limits the processes whose reports are kept. It is far above any group's size.
	maxPeers = 1024
	// longWindow defines a very slow rate limit: one that counts records over a period at least this long. Such a limit allows
	// only one record per period.
	longWindow = time.Minute
)

// peer is the last rate-limit report that another process wrote to the state topic.
type peer struct {
	*state.Limits

	offset  int64
	read    time.Duration // the latest time at which the report can have been written
	heard   time.Duration // the earliest time at which the report can have been written
	sending time.Duration // until when the process may use the shares that the report requests
}

// receive processes a member's report from the state topic. live is false for the old reports that are read while
// the topic is loaded.
func (l *Limiter) receive(e state.Entry, live bool, now time.Duration) {
	if len(l.limits) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.offset = e.Offset
	read := now
	heard := l.readBack
	if !live {
		read = now - min(max(l.wall().Sub(time.UnixMilli(e.Timestamp))-clockSkew, 0), -longAgo)
		heard = longAgo
	}
	r := e.Report.Limits
	switch {
	case r == nil:
	case r.Process == l.process: // The first page is written last.
		l.grant(r.Sequence, now)
	case l.isFurtherPage(r.Process):
	default:
		l.notePeer(&peer{Limits: r, offset: e.Offset, read: read, heard: heard, sending: read + grantTime}, now)
	}
}

func (l *Limiter) notePeer(p *peer, now time.Duration) {
	old := l.peers[p.Process]
	switch {
	case old == nil:
		if len(l.peers) >= maxPeers {
			delete(l.peers, slices.MinFunc(slices.Collect(maps.Values(l.peers)), func(a, b *peer) int { return int((a.read - b.read) / time.Second) }).Process)
		}
		live := p.heard != longAgo || l.quiet
		mayHaveRestarted := p.Seat != "" && !p.Promoted && p.Role != state.RoleStandby
		if live && mayHaveRestarted && !l.hears(p.Seat, now) {
			l.awaitPredecessor(now)
		}
	case p.Sequence <= old.Sequence:
		return
	default:
		// Report at once if the shares of a rate limit should be divided anew. Either the other process now needs part of a limit
		// that we are using, or it has given up part of a limit of which we got much less than we requested.
		for target, b := range l.buckets {
			c := p.Claim(target)
			before := old.Claim(target)
			if c.Need > 0 && before.Need == 0 && b.claimed > 0 || c.Count < before.Count && b.at(now) < b.claimed-b.claimed/4 {
				l.signalFor(b, now)
			}
		}
	}
	begins := old == nil || old.Role == state.RoleStandby
	if begins && p.Role != state.RoleStandby {
		l.signal() // Report at once: the process gets only a small share until it has a report from every owner.
	}
	l.peers[p.Process] = p
	l.noteRole(p)
}

// awaitPredecessor keeps this member's shares of the rate limits from growing for one time window. It is called when another
// member begins to report from a new process. That member's previous process may have sent records that no report mentions.
func (l *Limiter) awaitPredecessor(now time.Duration) {
	for i := range l.limits {
		if lim := &l.limits[i]; lim.n >= len(l.seats.owners) {
			lim.raiseAt = max(lim.raiseAt, now+lim.unreportedFor())
		}
	}
}

// hears reports whether a rate-limit report from the named member was written within the last silentAfter.
func (l *Limiter) hears(name string, now time.Duration) bool {
	for _, p := range l.peers {
		if p.Seat == name && now-p.heard < silentAfter {
			return true
		}
	}
	return false
}

// silentSince returns when the longest-silent member in l.silent last wrote a rate-limit report.
func (l *Limiter) silentSince() time.Duration {
	since := -longAgo
	for _, i := range l.silent {
		last := longAgo
		for _, p := range l.peers {
			if p.Seat == l.seats.names[i] {
				last = max(last, p.read)
			}
		}
		since = min(since, last)
	}
	return since
}

// findSilent finds the members with no recent rate-limit report.
func (l *Limiter) findSilent(now time.Duration) {
	maps.DeleteFunc(l.senders, func(_ string, s sender) bool { return now-s.at > formerOwnerFor })
	l.silent = l.silent[:0]
	l.silentFormer = l.silentFormer[:0]
	heard := map[string]bool{}
	for _, p := range l.peers {
		if now-p.heard < silentAfter {
			heard[p.Seat] = true
		}
	}
	for i, name := range l.seats.names {
		if i == l.seats.own || heard[name] {
			continue
		}
		if l.seats.owns(name) {
			l.silent = append(l.silent, i)
		} else if _, former := l.senders[name]; former {
			l.silentFormer = append(l.silentFormer, i)
		}
	}
}

// survey finds the members with no recent rate-limit report, and deletes old reports that no longer
// affect any limit.
func (l *Limiter) survey(now time.Duration) {
	l.findSilent(now)
	for _, b := range l.buckets {
		b.inherited = longAgo // Count stopped processes' sends anew below, because one of them may have reported again.
	}
	maps.DeleteFunc(l.peers, func(_ string, p *peer) bool {
		switch {
		case now-p.heard < silentAfter && slices.Contains(l.seats.names, p.Seat):
			p.sending = max(p.sending, now) // Count the peer's rate-limit share as still in use: after it expires, the peer may go on at up to its default share.
		case now-p.read > silentAfter && l.inherit(p, now):
			return false
		}
		return now-p.sending > longWindow
	})
}

// inherit makes this member account for the records sent by a process that has stopped reporting, and reports whether there were
// any. It covers only records that may still count against a very slow rate limit (see longWindow). This member includes them in
// its own reports, so they stay known after compaction removes the other process's last report.
func (l *Limiter) inherit(p *peer, now time.Duration) (found bool) {
	for target, c := range p.AllClaims {
		topic, id, _ := tenant.Split(target)
		name, lim := l.limitOf(topic, id)
		if lim == nil {
			l.relay(target, p, c, now)
			continue
		}
		if lim.length < longWindow {
			continue
		}
		until := p.overUntil(c, lim)
		if c.Count > 0 {
			until = max(until, lim.end(p.sending))
		}
		if until <= now {
			continue
		}
		found = true
		open := l.bucket
		if id != "" {
			open = l.tenantBucket
		}
		if b := open(name, lim, now); b != nil {
			b.inherited = max(b.inherited, until)
		}
	}
	return found
}

// relay remembers a stopped process's record for a target that this member does not limit, and that another service of the group
// does. This member's reports displace that process's last one, so they must tell its successor.
func (l *Limiter) relay(target string, p *peer, c state.Claim, now time.Duration) {
	until := p.read + time.Duration(c.OverMillis)*time.Millisecond
	earlier, known := l.relayed[target]
	switch {
	case c.Over == 0 || until <= now:
	case known:
		l.relayed[target] = max(earlier, until)
	case len(l.relayed) < state.MaxClaims:
		l.relayed[target] = until
	}
}

// addRelayed adds the relayed records that still count against their limits to a page, as far as it has room.
func (l *Limiter) addRelayed(page *state.Limits, now time.Duration) {
	room := state.MaxClaims - l.pages[0]
	for target, until := range l.relayed {
		switch {
		case until <= now:
			delete(l.relayed, target)
		case slotsOf(target) <= room:
			room -= slotsOf(target)
			page.SetClaim(target, state.Claim{Over: 1, OverMillis: (until - now + time.Millisecond - 1).Milliseconds()})
		}
	}
}

// overUntil returns when the records that the process sent beyond its requested share (c.Over) stop counting
// against the limit.
func (p *peer) overUntil(c state.Claim, lim *limit) time.Duration {
	if c.Over == 0 {
		return longAgo
	}
	return min(p.read+time.Duration(c.OverMillis)*time.Millisecond, lim.end(p.read))
}
