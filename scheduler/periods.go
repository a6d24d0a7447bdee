package scheduler

import (
	"slices"
	"time"

	"delay-scheduler/internal/offset"
)

// Under at-least-once, each commit has a period: when its writer may send records that the commit does not list. A partition sends
// only within that period, so that after a crash the next owner knows where in the targets to look (see readback).

// maxAnnounceWait is how long records wait for a commit with their period. One that is slower counts as failing.
const maxAnnounceWait = 500 * time.Millisecond

// stuckSend is the age, in ms, from which unanswered sends get a period of their own. Otherwise one failing target would make the next
// owner read all targets since its failure.
const stuckSend = 5 * second

// periods is a committer's state for the periods of its commits.
type periods struct {
	enabled    bool
	assigned   coverage      // of the commit from which the partition started, if this owner repeats it
	waitsSince time.Duration // boot time since which records wait for a commit with their period; never: none do
	wanted     bool          // the next commit cannot wait
	dropped    bool          // the last commit had no room for its periods
}

// coverage says when the records that a commit does not list may have been sent.
type coverage struct {
	earlier []offset.Period // of earlier owners, and of stuck sends
	from    int64           // when the commit's own period begins, in epoch ms
	final   bool            // it has no period of its own, because nothing is in flight or sent after it
}

// currentCoverage returns the coverage of a commit that lists every completed record.
func (p *partition) currentCoverage() coverage {
	now := p.clock.Now().UnixMilli()
	c := coverage{from: now}
	if !p.committer.periods.enabled {
		return c
	}
	if r := p.sender.readback; r != nil {
		c.earlier = r.periods
	}
	stuck := offset.Period{From: now}
	p.port.EachSendTime(func(at int64) {
		if at > now-stuckSend {
			c.from = min(c.from, at)
			return
		}
		stuck = offset.Period{From: min(stuck.From, at), Until: max(stuck.Until, at+1)}
	})
	if stuck.Until != 0 {
		c.earlier = appendPeriod(c.earlier, stuck)
	}
	return c
}

// room returns how long a commit should be without its periods.
func (c *committer) room() int {
	if !c.periods.enabled {
		return c.limit
	}
	return max(c.limit-offset.PeriodsLength, 0)
}

// addPeriods returns the metadata to send for a commit, and whether records may be sent for a lease's term after it.
func (c *committer) addPeriods(commit *sentCommit) (metadata string, announces bool) {
	c.periods.wanted = false
	c.periods.dropped = false
	if !c.periods.enabled || offset.Version(commit.metadata) == 0 {
		return commit.metadata, false
	}
	all := commit.earlier
	if !commit.final {
		now := c.clock.Now().UnixMilli() // The clock may have stepped back.
		all = appendPeriod(all, offset.Period{From: min(commit.from, now), Until: now + c.lease.term().Milliseconds()})
	}
	metadata = offset.WithPeriods(commit.metadata, all)
	if len(metadata) > c.limit { // Progress comes first.
		metadata = commit.metadata
	}
	c.periods.dropped = len(all) > 0 && metadata == commit.metadata
	return metadata, !commit.final
}

// appendPeriod returns the latest periods that fit in a commit, ending with p. It joins those that overlap.
func appendPeriod(earlier []offset.Period, p offset.Period) []offset.Period {
	n := len(earlier)
	if n > 0 && p.From <= earlier[n-1].Until {
		n--
		p.From = min(p.From, earlier[n].From)
	}
	return append(slices.Clone(earlier[max(n+1-offset.MaxPeriods, 0):n]), p)
}

// awaitsPeriod reports whether records must wait because the group's commit does not cover this moment, and requests one that does.
// The lease is no proof of that: an assignment or another partition's commit can have granted it.
func (c *committer) awaitsPeriod(boot time.Duration) bool {
	covered := c.accepted.announces && c.sent.announces && boot < c.accepted.at+c.lease.term()
	if covered || !c.periods.enabled {
		return false
	}
	c.periods.waitsSince = min(c.periods.waitsSince, boot)
	if c.failures > 0 || boot >= c.periods.waitsSince+maxAnnounceWait {
		return false
	}
	c.periods.wanted = !c.inFlight
	return true
}
