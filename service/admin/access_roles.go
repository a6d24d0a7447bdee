package admin

import (
	"slices"

	"delay-scheduler/service/admin/provision"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// grants collects the ACLs of one role. It may have repeats, which provision.List.Grant removes.
type grants []provision.ACL

// allow adds an ACL for each resource. A resource without a name belongs to a feature that is turned off.
func (g *grants) allow(operation, why string, resources ...preflight.Resource) {
	for _, r := range resources {
		if r.Name != "" {
			*g = append(*g, provision.ACL{AccessRule: preflight.AccessRule{Resource: r, Operation: operation, Why: why}})
		}
	}
}

func (g grants) optional() grants {
	for i := range g {
		g[i].Optional = true
	}
	return g
}

// withoutCreate converts the rules of "topics acls". An export defines every topic, so nobody needs Create.
func withoutCreate(rules []preflight.AccessRule) (g grants) {
	for _, r := range rules {
		if r.Operation != "Create" {
			g.allow(r.Operation, r.Why, r.Resource)
		}
	}
	return g
}

func literals(kind string, names ...string) (resources []preflight.Resource) {
	for _, name := range names {
		resources = append(resources, preflight.Resource{Type: kind, Name: name, Pattern: "literal"})
	}
	return resources
}

var clusterResource = preflight.Resource{Type: "cluster", Name: "kafka-cluster", Pattern: "literal"}

// schedulerRole returns the ACLs of "scheduler run".
func (a *accessList) schedulerRole() grants {
	r := a.request
	r.OtherGroups = false // Only one of these ACLs is required, and checks adds the other as an optional one.
	rules := preflight.Access(r)
	if a.request.OtherGroups {
		rules = append(rules, preflight.OtherGroupsRule())
	}
	g := slices.Concat(withoutCreate(rules), a.views(), a.checks())
	if a.config.DeadLetters.Enabled {
		g = append(g, a.replays()...)
	}
	if a.servesChanges {
		g = append(g, a.changes()...)
	}
	return g
}

// dlqRole returns the ACLs of "scheduler dlq run", which serves the whole console.
func (a *accessList) dlqRole() (g grants) {
	g.allow("Read", "the DLQ service reads dead letters", literals("group", setup.DLQGroup(a.config))...)
	for _, operation := range []string{"Write", "DescribeConfigs"} {
		g.allow(operation, "the DLQ service reports its status", literals("topic", a.request.Status)...)
	}
	g = slices.Concat(g, a.views(), a.replays(), a.checks())
	if a.servesChanges {
		g = append(g, a.changes()...)
	}
	return g
}

// operatorRole returns the ACLs of the commands that connect to Kafka themselves.
func (a *accessList) operatorRole() grants {
	var extra grants
	extra.allow("Read", "kafka-console-consumer.sh joins a group with a random name", preflight.Resource{Type: "group", Name: "console-consumer-", Pattern: "prefixed"})
	if a.request.Checks {
		extra.allow("Read", "stages shows the age of the oldest unconsumed record, and history and send --wait see a record arrive", a.consumed()...)
	}
	return slices.Concat(withoutCreate(preflight.OperatorAccess(a.request)), a.views(), a.changes(), a.replays(), a.checks(), extra.optional())
}

// applicationRole returns the ACLs of the producers and consumers of the business topics.
func (a *accessList) applicationRole() (g grants) {
	r := a.request
	g.allow("Write", "the application produces records, delayed records, retries and dead letters", slices.Concat(a.business, r.Sources, r.DeadLetters)...)
	if r.Schedules != nil {
		g.allow("Write", "the application sets schedules", r.Schedules.Topics...)
	}
	g.allow("Read", "the application consumes records and their retries", slices.Concat(a.consumed(), literals("group", r.Consumers...))...)
	return g
}

// everyRole returns the ACLs that any producer needs.
func (a *accessList) everyRole() (g grants) {
	if a.request.Old {
		g.allow("IdempotentWrite", "idempotent sends, for brokers older than 3.0", clusterResource)
	}
	return g
}

func (a *accessList) consumed() []preflight.Resource { return slices.Concat(a.business, a.redelivery) }

// views returns the ACLs of the pages and commands that change nothing.
func (a *accessList) views() (g grants) {
	r := a.request
	const records = "pending records and their history are shown"
	g.allow("Describe", records, literals("group", r.Group)...)
	g.allow("Read", records, slices.Concat(r.Sources, literals("topic", r.Progress), r.DeadLetters)...)
	g.allow("Read", "the members' reports and the pauses are shown", literals("topic", r.Status, r.State)...)
	g.allow("Describe", "decisions on held records are read", literals("group", r.Decisions, r.DecisionAuthors)...)
	if s := r.Schedules; s != nil {
		const why = "schedules are shown"
		g.allow("Read", why, s.Topics...)
		g.allow("DescribeConfigs", why, s.Topics...)
		g.allow("Describe", why, literals("group", s.Group)...)
	}
	return g
}

// changes returns the ACLs for an operator's changes, other than replays.
func (a *accessList) changes() (g grants) {
	r := a.request
	g.allow("Write", "cancels, reschedules, releases and replays are appended to the sources", r.Sources...)
	g.allow("DescribeConfigs", "a reschedule checks the source's settings", r.Sources...)
	g.allow("Read", "decisions on held records are stored", literals("group", r.Decisions, r.DecisionAuthors)...)
	for _, operation := range []string{"Write", "DescribeConfigs"} {
		g.allow(operation, "targets are paused and resumed", literals("topic", r.State)...)
	}
	if r.Schedules != nil {
		g.allow("Write", "schedules are changed", r.Schedules.Topics...)
	}
	return g
}

// replays returns the ACLs to read and replay dead letters. Those of the scheduler go back to their source.
func (a *accessList) replays() (g grants) {
	r := a.request
	group := setup.ReplayGroup(a.config)
	destinations := slices.Concat(r.Targets, a.consumed(), r.Sources)
	g.allow("Read", "dead letters are read", slices.Concat(r.DeadLetters, a.otherDeadLetters)...)
	g.allow("Write", "dead letters are replayed", destinations...)
	g.allow("DescribeConfigs", preflight.WhyReplayDescribes, destinations...)
	g.allow("Read", preflight.WhyReplayReads, slices.DeleteFunc(destinations, isWildcard)...)
	g.allow("Read", "a replay reads the pauses, also to learn that there are none", literals("topic", a.config.StateTopic())...)
	g.allow("Write", "a replay claims its share of a rate limit", literals("topic", r.State)...)
	g.allow("Read", "a replay commits its progress", preflight.Resource{Type: "group", Name: group, Pattern: "prefixed"})
	g.allow("Write", preflight.WhyReplayTransacts, preflight.Resource{Type: "transactional-id", Name: group + ".", Pattern: "prefixed"})
	return g
}

func isWildcard(t preflight.Resource) bool { return t.Name == "*" }

// checks returns the ACLs to read settings, lag and targets, if they are wanted.
func (a *accessList) checks() (g grants) {
	r := a.request
	if !r.Checks {
		return nil
	}
	topics := slices.Concat(r.Sources, r.DeadLetters, a.otherDeadLetters, r.Targets, a.consumed(), literals("topic", r.State, r.Progress, r.Status))
	topics = slices.DeleteFunc(topics, isWildcard)
	g.allow("DescribeConfigs", "settings are checked", append(topics, clusterResource)...)
	g.allow("Describe", "stages and metrics report the group's lag", slices.Concat(literals("group", r.Consumers...), a.consumed())...)
	var wide grants
	if r.OtherGroups {
		wide.allow("Describe", "check searches for other scheduler groups", append(literals("group", "*"), clusterResource)...)
	}
	wide.allow("Read", "a history verifies that a record was sent", slices.DeleteFunc(slices.Concat(r.Targets, a.consumed()), isWildcard)...)
	return append(g, wide.optional()...)
}
