package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// otherGroupsTimeout bounds the search for other scheduler groups. All claims wait for it.
const otherGroupsTimeout = 5 * time.Second

// markOtherGroups sets OtherGroup on the claims that have no commit of this group and one
// of another scheduler group.
func (g *Group) markOtherGroups(ctx context.Context, claims []scheduler.Claim) {
	if !g.opts.FindOtherGroups {
		return
	}
	wanted, unshared := map[string][]int32{}, map[place]bool{}
	var uncommitted []*scheduler.Claim
	for i := range claims {
		c := &claims[i]
		switch at, candidate := (place{c.Topic, c.Partition}), c.Metadata == offset.Candidate; {
		case candidate && g.unshared[at]:
			// An empty partition stays a candidate, and must not slow every rebalance.
			unshared[at] = true
		case candidate || c.Committed < 0:
			wanted[c.Topic] = append(wanted[c.Topic], c.Partition)
			uncommitted = append(uncommitted, c)
		}
	}
	others, err := g.otherGroups(ctx, wanted)
	if err != nil && ctx.Err() == nil {
		g.log.Warn("the search for other scheduler groups is incomplete: records that one of them delivered may be delivered again", zap.Error(err))
	}
	for _, c := range uncommitted {
		if i := slices.IndexFunc(others, func(o SchedulerGroup) bool { return slices.Contains(o.Topics[c.Topic], c.Partition) }); i >= 0 {
			c.OtherGroup = others[i].ID
		} else if err == nil || errors.Is(err, ErrForbidden) {
			unshared[place{c.Topic, c.Partition}] = true
		}
	}
	g.unshared = unshared
}

// otherGroups returns what all attempts found. It waits for coordinators that are loading
// or moving, and tries three times after other errors.
func (g *Group) otherGroups(ctx context.Context, partitions map[string][]int32) ([]SchedulerGroup, error) {
	ctx, cancel := context.WithTimeout(ctx, otherGroupsTimeout)
	defer cancel()
	admin := Admin{conf: g.opts.config("admin"), lookup: g.client.lookup}
	var all []SchedulerGroup
	for n := 1; ; n++ {
		found, _, err := admin.SchedulerGroups(ctx, g.opts.ID, partitions)
		all = append(all, found...)
		again := n < 3 || coordinatorBusy(err) || coordinatorMoved(err)
		if err == nil || errors.Is(err, ErrForbidden) || !again || !pause(ctx, settlePause) {
			return all, err
		}
	}
}
