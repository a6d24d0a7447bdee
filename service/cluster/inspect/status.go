package inspect

import (
	"context"
	"errors"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/topicadmin"
)

// statusTopic describes the status topic. If the topic is missing, it tests whether a scheduler would be able to create it.
func (g *gatherer) statusTopic(ctx context.Context) error {
	c := g.config
	name := c.StatusTopic()
	if !c.Status.Enabled {
		return nil
	}
	states, err := g.admin.DescribeTopics(ctx, name)
	if err != nil {
		return err
	}
	settings, why := g.configs(ctx, states)
	s := &preflight.StatusTopic{Topic: topicOf(name, states[name], settings[name], why[name]), Hidden: errors.Is(states[name].Err, connection.ErrForbidden)}
	g.facts.Status = s
	if s.Missing {
		s.NotCreated = g.notCreated(ctx, preflight.PlanStatusTopic(name, len(g.facts.Brokers), nil))
	}
	return nil
}

// notCreated returns why a member cannot create a topic, or "" if it can.
func (g *gatherer) notCreated(ctx context.Context, t preflight.PlannedTopic) string {
	if !g.config.Group.CreateTopics {
		return "group.create_topics is false"
	}
	switch err := topicadmin.Validate(ctx, g.admin, t); {
	case err == nil:
		return ""
	case errors.Is(err, connection.ErrForbidden):
		return "CREATE on it is not allowed"
	default:
		return "it cannot be created (" + ErrText(err) + ")"
	}
}
