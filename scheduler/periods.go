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

// periods is a committer's state for the periods of its commits.
type periods struct {
	enabled    bool
	assignedAt int64           // epoch ms
	inherited  []offset.Period // of earlier owners; they stay in every commit until their records are complete
	waitsSince time.Duration   // boot time since which records wait for a commit with their period; never: none do
	wanted     bool            // the next commit cannot wait
	dropped    bool            // the last commit had no room for its periods
}

// coverage is what a commit says about the records that it does not list.
type coverage struct {
	unlistedFrom int64 // it lists what was sent before this time, in epoch ms
	final        bool  // it lists everything, and nothing is sent after it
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
	all := c.periods.inherited
	if !commit.final {
		now := c.clock.Now().UnixMilli() // The clock may have stepped back.
		all = appendPeriod(all, offset.Period{From: min(commit.unlistedFrom, now), Until: now + c.lease.term().Milliseconds()})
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
