package group

import (
	"slices"
	"time"

	"go.uber.org/zap"
)

// warnAfter is how long an obstacle lasts before it is logged. Every rebalance and short outage causes one for steadyFor.
const warnAfter = 3 * steadyFor

// obstacle is a reason why a dead member would not be evicted, although fast failover is on.
type obstacle struct{ reason, fix string }

var (
	obstacleAlone = &obstacle{
		reason: "the group has no other member that could evict this one",
		fix:    "run a second member, or remove group.fast_failover",
	}
	obstacleReads = &obstacle{
		reason: "this member cannot read the group and its commits without interruption",
		fix:    "check the brokers, the network and this member's CPU limit",
	}
	obstacleOwnCommits = &obstacle{
		reason: "this member's own commits fail or are slow",
		fix:    "run scheduler status, and check the group coordinator",
	}
	obstacleSetting = &obstacle{
		reason: "a member has group.instance_id, or lacks group.fast_failover",
		fix:    "set group.fast_failover on that member, without group.instance_id",
	}
	obstacleSources = &obstacle{
		reason: "a member has sources that no other member with fast failover reads",
		fix:    "run a second member with the same sources",
	}
	obstacleNoSigns = &obstacle{
		reason: "a member has not committed since the last rebalance, or its commits have no sign of life",
		fix:    "run scheduler status, and raise commit.metadata_limit if the commits reach it",
	}
)

func (o *obstacle) warn(log *zap.Logger, detail zap.Field) {
	log.Warn("fast failover is limited: a dead member may keep its partitions until group.session_timeout",
		zap.String("reason", o.reason), detail, zap.String("fix", o.fix))
}

// obstacles returns the current obstacles, each with the error or the members that it is about.
func (f *failover) obstacles(now time.Time) map[*obstacle]zap.Field {
	found := map[*obstacle]zap.Field{}
	if err := f.polls.check(now); err != nil {
		found[obstacleReads] = zap.Error(err)
	}
	if !f.committing(now) {
		found[obstacleOwnCommits] = zap.Skip()
	}
	for o, clients := range f.peers.obstacles() {
		slices.Sort(clients)
		found[o] = zap.Strings("clients", clients)
	}
	return found
}

// obstacles returns the clients of the peers that would not be evicted, by the reason.
func (ps *peers) obstacles() map[*obstacle][]string {
	clients := map[*obstacle][]string{}
	for _, p := range ps.byID {
		if o := ps.obstacleOf(p); o != nil {
			clients[o] = append(clients[o], p.client)
		}
	}
	return clients
}

func (ps *peers) obstacleOf(p *peer) *obstacle {
	switch {
	case p.announced != mayEvict: // Even a standby needs the setting, to evict this member.
		return obstacleSetting
	case len(p.assigned) == 0: // Its death delays no record.
		return nil
	case len(p.partitions) == 0 && !ps.watchedByAnother(p):
		return obstacleSources
	case p.commits == nil: // Another peer watches it, or another obstacle keeps this member from reading its commits.
		return nil
	case !p.signs():
		return obstacleNoSigns
	}
	return nil
}

// obstacleLog warns once of each obstacle that lasts for warnAfter, and logs its end. The zero value is ready for use.
type obstacleLog struct {
	current map[*obstacle]obstacleState
}

type obstacleState struct {
	since  time.Time
	warned bool
}

func (l *obstacleLog) update(log *zap.Logger, found map[*obstacle]zap.Field, now time.Time) {
	before := l.current
	l.current = make(map[*obstacle]obstacleState, len(found))
	for o, detail := range found {
		state, known := before[o]
		if !known {
			state.since = now
		}
		if !state.warned && now.Sub(state.since) >= warnAfter {
			state.warned = true
			o.warn(log, detail)
		}
		l.current[o] = state
	}
	for o, state := range before {
		if state.warned && !l.current[o].warned {
			log.Info("fast failover is no longer limited for this reason", zap.String("reason", o.reason))
		}
	}
}
