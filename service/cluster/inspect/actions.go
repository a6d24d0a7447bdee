package inspect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// actions finds the ACLs that are missing for changes through the console or the API, and for the DLQ service. Delivery works
// without them, so they would otherwise be missed until an incident.
func (g *gatherer) actions(ctx context.Context) error {
	if !g.facts.Security.Secured {
		return nil
	}
	c := g.config
	if servesChanges(c) {
		if err := g.changeAccess(ctx); err != nil {
			return err
		}
	}
	// "scheduler dlq run" needs no setting, so its principal is known only by its access to the service's group.
	if c.DeadLetters.Enabled || Group(ctx, g.admin, setup.DLQGroup(c)).Rights.Has("READ") {
		return g.replayAccess(ctx)
	}
	return nil
}

func servesChanges(c *config.Config) bool {
	hasToken := c.HTTP.Token != "" || c.HTTP.TokenFile != ""
	return hasToken || len(c.Access.Operators.Users)+len(c.Access.Operators.Groups) > 0
}

func (g *gatherer) changeAccess(ctx context.Context) error {
	const cannot = "the console and the API cannot "
	c := g.config
	for _, s := range g.facts.Sources {
		g.need(s.Rights, acl.Write, acl.Topic, s.Name, cannot+"cancel, reschedule or release its records")
	}
	if schedules := g.facts.Schedules; schedules != nil {
		for _, t := range schedules.Topics {
			g.need(t.Rights, acl.Write, acl.Topic, t.Name, cannot+"change its schedules")
		}
	}
	g.needGroup(ctx, setup.DecisionGroup(c), "the console cannot decide on held records")
	g.needGroup(ctx, setup.DecisionAuthorGroup(c), "the console cannot record who decided on held records")
	name := c.StateTopic()
	states, err := g.admin.DescribeTopics(ctx, name)
	if err != nil {
		return err
	}
	g.need(topicRights(states[name]), acl.Read, acl.Topic, name, "no pause is in force on members with this principal")
	g.need(topicRights(states[name]), acl.Write, acl.Topic, name, cannot+"pause or resume a target")
	missing := errors.Is(states[name].Err, connection.ErrUnknownTopic)
	if missing && connection.IsForbidden(g.admin.ValidateTopic(ctx, name, 1, -1, nil)) {
		g.need(noRights, acl.Create, acl.Topic, name, cannot+"pause a target until the topic exists (scheduler topics create --pause)")
	}
	return nil
}

func (g *gatherer) replayAccess(ctx context.Context) error {
	const noReplay = "no dead letter can be replayed"
	c := g.config
	g.needGroup(ctx, setup.DLQGroup(c), "the DLQ service reads no dead letters")
	g.needGroup(ctx, setup.ReplayGroup(c), noReplay)
	g.needGroup(ctx, setup.ReplayOwnerGroup(c), noReplay)
	for _, s := range g.facts.Sources {
		g.need(s.Rights, acl.Write, acl.Topic, s.Name, "dead letters cannot be replayed to it, such as those that the scheduler wrote")
	}
	listed, err := Topics(ctx, g.admin, setup.DeadLetterNames(c))
	if err != nil {
		return err
	}
	topics := DeadLetterTopics(c, g.sources, TopicNames(slices.Concat(g.listed, listed)))
	states, err := g.admin.DescribeTopics(ctx, append(topics, c.StateTopic())...)
	if err != nil {
		return err
	}
	for _, name := range topics {
		g.need(topicRights(states[name]), acl.Read, acl.Topic, name, "its dead letters cannot be listed or replayed")
	}
	g.need(topicRights(states[c.StateTopic()]), acl.Read, acl.Topic, c.StateTopic(), "replays are refused, because they cannot see pauses")

	transactional := c.ExactlyOnce()
	for _, t := range g.facts.Targets {
		if !c.ExactlyOnce() {
			g.need(t.Rights, acl.Read, acl.Topic, t.Name, "replays to it use transactions, so its consumers must read only committed records")
		}
		searchable := t.Rights.Has("READ") && t.Rights.Has("DESCRIBE_CONFIGS")
		compacted := strings.Contains(t.Configs["cleanup.policy"], "compact")
		if compacted || t.Rights.Known && !searchable {
			transactional = true
		}
	}
	if transactional {
		g.replayTransactions(ctx)
	}
	return nil
}

func (g *gatherer) replayTransactions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	prefix := setup.ReplayGroup(g.config) + "."
	if err := g.admin.ProbeTransactions(ctx, prefix+probeSuffix, produce.DefaultTransactionTimeout); err != nil {
		rights := preflight.Rights{Known: connection.IsForbidden(err), Err: ErrText(err)}
		g.need(rights, acl.Write, acl.TransactionalID, prefix+"*", "no dead letter can be replayed under exactly-once, or to a compacted or unreadable target")
	}
}

var noRights = preflight.Rights{Known: true}

func topicRights(state kafkaadmin.TopicState) preflight.Rights {
	switch {
	case errors.Is(state.Err, connection.ErrForbidden):
		return noRights
	case state.Err != nil:
		return preflight.Rights{}
	}
	return rights(state.Operations, nil)
}

func (g *gatherer) needGroup(ctx context.Context, id, without string) {
	group := Group(ctx, g.admin, id)
	if group.Forbidden {
		group.Rights = noRights
	}
	g.need(group.Rights, acl.Read, acl.Group, id, without)
}

func (g *gatherer) need(r preflight.Rights, operation, kind, name, without string) {
	need := preflight.ActionAccess{Rights: r, Operation: strings.ToUpper(operation), Kind: kind, Name: name, Without: without}
	g.facts.Actions = append(g.facts.Actions, need)
}
