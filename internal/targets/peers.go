package targets

import (
	"maps"
	"slices"
	"time"

	"delay-scheduler/internal/targets/state"
)

const (
	// clockSkew is how far another member's clock may be behind. It matters only for reports from before the topic was loaded.
	clockSkew = time.Second
	// maxPeers limits the processes whose reports are kept. It is far above any group's size.
	maxPeers = 1024
	// longWindow is above the length of every window for more than one record.
	longWindow = time.Minute
)

// peer is another process's last report.
type peer struct {
	*state.Limits

	read    time.Duration // not before the report was written
	heard   time.Duration // not after the report was written
	sending time.Duration // until when the process may use its claims
}

// receive takes in a report from the state topic. live is false while the topic is being loaded.
func (l *Limiter) receive(e state.Entry, live bool, now time.Duration) {
	if len(l.limits) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.offset = e.Offset
	read, heard := now, l.readBack
	if !live {
		read, heard = now-min(max(l.wall().Sub(time.UnixMilli(e.Timestamp))-clockSkew, 0), -never), never
	}
	r := e.Report.Limits
	switch {
	case r == nil:
		l.noteDemand(e.Report, read)
	case r.Process == l.process:
		l.grant(r.Sequence, now)
	default:
		l.notePeer(&peer{Limits: r, read: read, heard: heard, sending: read + grantTime}, now)
	}
}

// noteDemand notes the targets to which a member sends that makes no claims, such as one of release 0.2.0.
func (l *Limiter) noteDemand(r *state.Report, read time.Duration) {
	if r.Member == l.seats.member {
		return
	}
	for target := range r.Demand {
		if _, known := l.demanded[target]; known || len(l.demanded) < maxBuckets {
			l.demanded[target] = read
		}
	}
}

func (l *Limiter) notePeer(p *peer, now time.Duration) {
	old := l.peers[p.Process]
	switch {
	case old == nil:
		if len(l.peers) >= maxPeers {
			delete(l.peers, slices.MinFunc(slices.Collect(maps.Values(l.peers)), func(a, b *peer) int { return int((a.read - b.read) / time.Second) }).Process)
		}
		l.signal() // The new process claims little until it has heard from every member.
		if p.heard != never && p.Seat != "" && !l.hears(p.Seat, now) {
			l.awaitPredecessor(now)
		}
	case p.Sequence <= old.Sequence:
		return
	default:
		// Answer at once if the process has begun to need a target, or has given up what this member is short of.
		for target, b := range l.buckets {
			c, before := p.Claims[target], old.Claims[target]
			if c.Need > 0 && before.Need == 0 && b.claimed > 0 || c.Count < before.Count && b.at(now) < b.claimed-b.claimed/4 {
				l.signal()
			}
		}
	}
	l.peers[p.Process] = p
}

// awaitPredecessor keeps grants from growing while the window may hold records of a silent member that a new process has replaced.
func (l *Limiter) awaitPredecessor(now time.Duration) {
	for i := range l.limits {
		if lim := &l.limits[i]; lim.n > 1 && lim.n >= len(l.seats.names) {
			lim.raiseAt = max(lim.raiseAt, now+lim.length)
		}
	}
}

// hears reports whether the member with this name takes part in the claims.
func (l *Limiter) hears(name string, now time.Duration) bool {
	for _, p := range l.peers {
		if p.Seat == name && now-p.heard < silentAfter {
			return true
		}
	}
	return false
}

// silentSince returns a time after which at least one of the silent members has written no report.
func (l *Limiter) silentSince() time.Duration {
	since := -never
	for _, i := range l.silent {
		last := never
		for _, p := range l.peers {
			if p.Seat == l.seats.names[i] {
				last = max(last, p.read)
			}
		}
		since = min(since, last)
	}
	return since
}

// survey lists the members that do not take part in the claims, and forgets reports that no longer matter.
func (l *Limiter) survey(now time.Duration) {
	l.silent = l.silent[:0]
	for i, name := range l.seats.names {
		if i != l.seats.own && !l.hears(name, now) {
			l.silent = append(l.silent, i)
		}
	}
	for _, b := range l.buckets {
		b.inherited = never // A process that had only stalled has reported again.
	}
	maps.DeleteFunc(l.demanded, func(_ string, at time.Duration) bool { return now-at > silentAfter })
	maps.DeleteFunc(l.peers, func(_ string, p *peer) bool {
		switch {
		case now-p.heard < silentAfter && slices.Contains(l.seats.names, p.Seat):
			p.sending = max(p.sending, now) // A member keeps up to its equal part of an expired grant.
		case now-p.read > silentAfter && l.inherit(p, now):
			return false
		}
		return now-p.sending > longWindow
	})
}

// inherit notes the records that a process which has stopped reporting may have in long windows, and returns whether there
// are any. This member's reports keep them known after compaction has removed that process's last report.
func (l *Limiter) inherit(p *peer, now time.Duration) (found bool) {
	for target, c := range p.Claims {
		lim := l.limitOf(target)
		if lim == nil || lim.length < longWindow {
			continue
		}
		until := p.overUntil(c, lim)
		if c.Count > 0 {
			until = max(until, lim.end(p.sending))
		}
		if until > now {
			b := l.bucket(target, lim, now)
			b.inherited, found = max(b.inherited, until), true
		}
	}
	return found
}

// overUntil returns when the records that the process has in the window beyond its claim have left it.
func (p *peer) overUntil(c state.Claim, lim *limit) time.Duration {
	if c.Over == 0 {
		return never
	}
	return min(p.read+time.Duration(c.OverMillis)*time.Millisecond, lim.end(p.read))
}
