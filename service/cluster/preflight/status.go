package preflight

import (
	"strconv"
	"time"
)

// StatusTopic describes the topic in which the group's processes report their status.
type StatusTopic struct {
	Topic
	Hidden bool // ACLs deny describing the topic, so it may or may not exist
	// NotCreated is the reason why members cannot create the missing topic, or empty if they can.
	NotCreated string
}

const (
	statusRetention = time.Hour
	// statusSegment is the status topic's segment.ms. Kafka deletes only whole segments.
	statusSegment = 10 * time.Minute
)

// PlanStatusTopic plans the status topic. Pass nil for existing if the topic is missing.
func PlanStatusTopic(name string, brokers int, existing *ExistingTopic) PlannedTopic {
	p := planner{TopicRequest{Partitions: 1, Replication: int16(min(max(brokers, 1), stateReplication))}}
	configs := map[string]string{keyTimestamp: "LogAppendTime"}
	if existing == nil {
		configs[keyCleanup] = "delete"
		configs[keySize] = strconv.Itoa(defaultSize)
		configs[keyRetention] = millis(statusRetention)
		configs[keySegment] = millis(statusSegment)
	} else {
		p.Existing = map[string]ExistingTopic{name: *existing}
		// Keep the topic's partition and replica counts. Any will do, because only partition 0 is used.
		p.Partitions = existing.Partitions
		p.Replication = existing.Replication
	}
	t := p.topic(name, "status", configs)
	t.Optional = true
	if existing == nil {
		t.RetentionReason = "the console's charts show the last hour"
	}
	return t
}

// statusTopic checks the status topic. Delivery does not depend on it, so no finding is a failure.
func (j *judge) statusTopic() {
	s := j.Status
	if s == nil {
		return
	}
	const grant = "grant READ and WRITE on it (scheduler topics acls prints the commands)"
	warn := func(found, do string) {
		j.add(IDStatus, Warn, s.Name, found+": each console shows only its own process, and scheduler status no member", do+", or set status.enabled: false")
	}
	switch stamps := s.Configs[keyTimestamp]; {
	case s.Hidden:
		warn("access to the status topic is denied", grant)
	case s.Missing && s.NotCreated != "":
		warn("the status topic does not exist, and "+s.NotCreated, "create it (scheduler topics create)")
	case s.Missing:
		j.add(IDStatus, Pass, s.Name, "the status topic does not exist yet: a member creates it", "")
	case s.Err != "":
		j.add(IDStatus, Unknown, s.Name, "the status topic cannot be described: "+s.Err, "check again")
	case s.Rights.Known && (!s.Rights.Has(opRead) || !s.Rights.Has(opWrite)):
		warn("READ or WRITE on the status topic is not allowed", grant)
	case stamps != "" && stamps != "LogAppendTime":
		j.add(IDStatus, Warn, s.Name, keyTimestamp+" of the status topic is "+stamps+": a report that is read late looks current", alter(s.Name, keyTimestamp, "LogAppendTime"))
	default:
		j.add(IDStatus, Pass, s.Name, "the status topic exists", "")
	}
}

// statusRules returns a member's ACLs on the status topic.
func (r AccessRequest) statusRules() (rules []AccessRule) {
	operations := []string{"Read", "Write", "DescribeConfigs"}
	switch {
	case r.Status == "":
		return nil
	case r.CreateStatus:
		operations = append(operations, "Create")
	}
	for _, operation := range operations {
		rules = append(rules, AccessRule{Resource{"topic", r.Status, literal}, operation, "members report their status, so that every console shows the whole group"})
	}
	return rules
}
