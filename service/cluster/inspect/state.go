package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

func (g *gatherer) stateTopic(ctx context.Context) error {
	c := g.config
	name := c.StateTopic()
	if !g.facts.Topics[name] && !c.UsesStateTopic() {
		return nil
	}
	states, err := g.admin.DescribeTopics(ctx, name)
	if err != nil {
		return err
	}
	settings, why := g.configs(ctx, states)
	s := &preflight.StateTopic{
		Topic: topicOf(name, states[name], settings[name], why[name]), Required: c.Targets.StateTopic != "", Limits: len(c.Targets.Limits) > 0,
		Tenants: c.Targets.LimitsTenants(),
	}
	g.facts.State = s
	ctx, cancel := searchContext(ctx)
	defer cancel()
	decisions, err := state.Topic{Name: name, Cluster: setup.Cluster(c, zap.NewNop()), Admin: g.admin, Log: zap.NewNop()}.Decisions(ctx)
	if err != nil && ctx.Err() != nil {
		return errOutOfTime
	}
	s.Hidden = errors.Is(err, state.ErrHidden)
	s.Missing = errors.Is(err, connection.ErrUnknownTopic)
	s.ReadErr = ErrText(err)
	g.stored = decisions
	s.Paused = pausedTargets(decisions)
	return nil
}

func pausedTargets(stored state.Decisions) (targets []preflight.PausedTarget) {
	pauses := maps.Collect(stored.Tenants.All)
	maps.Copy(pauses, stored.Pauses)
	for _, target := range slices.Sorted(maps.Keys(pauses)) {
		targets = append(targets, preflight.PausedTarget{Name: target, Reason: pauses[target].Reason, Since: pauses[target].Since})
	}
	return targets
}

// previousPauses must run after stateTopic and otherGroups.
func (g *gatherer) previousPauses(ctx context.Context) error {
	var groups []string
	for _, other := range g.facts.OtherGroups.Found {
		groups = append(groups, other.ID)
	}
	ctx, cancel := searchContext(ctx)
	defer cancel()
	previous, err := PreviousStates(ctx, g.admin, nil, g.config, g.sources, groups...)
	g.facts.Previous = Undecided(previous, g.stored)
	g.facts.PreviousErr = ErrText(err)
	return nil
}
