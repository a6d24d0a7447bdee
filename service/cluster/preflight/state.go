package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/tenant"
)

// StateTopic describes the topic in which members share pauses and rate limits.
type StateTopic struct {
	Topic
	Hidden   bool   // ACLs deny describing the topic, so it may or may not exist
	Required bool   // targets.state_topic is set
	Limits   bool   // targets.limits has entries
	Tenants  bool   // some of those are for tenants
	ReadErr  string // why its records cannot be read
	Paused   []PausedTarget
}

// splitPaused returns the paused targets, and the number of paused tenants by topic. Findings name no tenant, because they
// are shown without a login.
func splitPaused(all []PausedTarget) (targets []PausedTarget, tenants map[string]int) {
	tenants = map[string]int{}
	for _, p := range all {
		if topic, _, isTenant := tenant.Split(p.Name); isTenant {
			tenants[topic]++
		} else {
			targets = append(targets, p)
		}
	}
	return targets, tenants
}

func pausedTenants(n int) string { return human.Plural(n, "paused tenant") }

// PausedTarget is a target or a TOPIC/TENANT that an operator has paused.
type PausedTarget struct {
	Name, Reason string
	Since        time.Time
}

const (
	stateReplication = 3
	// StateSegment is the state topic's segment.ms. It is short because members write to the topic often,
	// and compaction skips the active segment.
	StateSegment = 10 * time.Minute
	// longestStateSegment leaves room for clusters that enforce a higher segment.ms than StateSegment.
	longestStateSegment = 4 * time.Hour
	keySegment          = "segment.ms"

	grantState = "grant READ and WRITE on it (scheduler topics acls --pause)"
	evenSplit  = "each member sends at most its equal part of a rate limit, even if the others are idle, and waits one window of the limit after each start (an hour at 1/h)"
)

// PlanStateTopic plans the topic that stores pauses and rate limits. Pass nil for existing if the topic is missing.
func PlanStateTopic(name string, brokers int, existing *ExistingTopic) PlannedTopic {
	p := planner{TopicRequest{Partitions: 1, Replication: int16(min(max(brokers, 1), stateReplication))}}
	configs := map[string]string{keyCleanup: "compact", keySegment: millis(StateSegment)}
	if existing != nil {
		p.Existing = map[string]ExistingTopic{name: *existing}
		delete(configs, keySegment) // keep the topic's segment.ms: some clusters enforce a higher one. The check warns of a long one
	}
	t := p.topic(name, "target state", configs)
	for i := range t.Drift {
		if t.Drift[i].Setting == "partitions" {
			t.Drift[i].Do = "delete the topic and create it again"
		}
	}
	return t
}

// StateSegmentTooLong reports whether a value of segment.ms lets the members' reports pile up in the state topic.
func StateSegmentTooLong(value string) bool {
	ms, err := strconv.ParseInt(value, 10, 64)
	return err == nil && ms > longestStateSegment.Milliseconds()
}

// unshared is the severity of rate limits that the members cannot share. A tenant's records are often on one member, which would
// get only a part of the tenant's rate.
func (s *StateTopic) unshared() Severity {
	if s.Tenants {
		return Fail
	}
	return Warn
}

// stateTopic checks the state topic. It adds no finding if neither pauses nor limits are in use.
func (j *judge) stateTopic() {
	s := j.State
	switch {
	case s == nil:
	case s.Hidden && s.Required:
		j.add(IDState, Fail, s.Name, "access to the state topic is denied: a process that starts sends nothing", grantState)
	case s.Hidden && s.Limits:
		j.add(IDState, s.unshared(), s.Name, "access to the state topic is denied: pauses are ignored, and "+evenSplit, grantState)
	case s.Missing && s.Limits:
		j.add(IDState, s.unshared(), s.Name, "the state topic does not exist: "+evenSplit,
			"create it (scheduler topics create), or start a member that may create, read and write it")
	case s.Missing && s.Required:
		j.add(IDState, Pass, s.Name, "the state topic does not exist yet: the first pause creates it", "")
	case !s.Hidden && !s.Missing:
		j.existingState(s)
	}
}

func (j *judge) existingState(s *StateTopic) {
	const blocked = ": a process that starts sends nothing, and running ones miss new pauses"
	switch policy := s.Configs[keyCleanup]; {
	case len(s.Partitions) > 1:
		j.add(IDState, Fail, s.Name, fmt.Sprintf("the state topic has %d partitions instead of one", len(s.Partitions))+blocked, "delete it, and create it again (scheduler topics create --pause)")
	case s.ReadErr != "":
		j.add(IDState, Fail, s.Name, "the state topic cannot be read ("+s.ReadErr+")"+blocked, "make sure that it has a leader, and "+grantState)
	case s.Configs != nil && policy != "compact":
		j.add(IDState, Fail, s.Name, fmt.Sprintf("%s is %s: retention would end pauses", keyCleanup, orUnset(policy)), alter(s.Name, keyCleanup, "compact"))
	case s.Rights.Known && !s.Rights.Has(opWrite):
		j.add(IDState, s.unshared(), s.Name, "WRITE is not allowed: members cannot confirm pauses, and "+evenSplit, grantState)
	case s.Limits && StateSegmentTooLong(s.Configs[keySegment]):
		found := fmt.Sprintf("%s is %s: the members' reports are not compacted for that long, and add 20 MB or more a day for each member", keySegment, s.Configs[keySegment])
		j.add(IDState, Warn, s.Name, found, alter(s.Name, keySegment, millis(StateSegment)))
	case s.Configs == nil:
		j.add(IDState, Unknown, s.Name, "the state topic is readable, but its "+keyCleanup+" is unknown: "+s.ConfigsErr, j.toReadConfigs("grant DESCRIBE_CONFIGS on the topic, or make sure that it is compact"))
	default:
		j.add(IDState, Pass, s.Name, "the state topic is compacted, has one partition and is readable", "")
	}
	j.replication(&s.Topic)
	targets, tenants := splitPaused(s.Paused)
	for _, topic := range slices.Sorted(maps.Keys(tenants)) {
		j.add(IDPaused, Warn, topic, "the target has "+pausedTenants(tenants[topic])+", whose records wait in their sources", "resume them before retention deletes those (see scheduler targets list)")
	}
	for _, p := range targets {
		found := "the target has been paused since " + stamp(p.Since)
		if p.Reason != "" {
			found += fmt.Sprintf(" (%q)", p.Reason)
		}
		j.add(IDPaused, Warn, p.Name, found+": its records wait in their sources", "resume it before retention deletes them (scheduler targets resume "+p.Name+")")
	}
}
