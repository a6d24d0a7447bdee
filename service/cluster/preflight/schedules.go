package preflight

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
)

const keyCompactionLag = "min.compaction.lag.ms"

// Schedules describes what recurring schedules need from the cluster.
type Schedules struct {
	Patterns []Pattern // the entries of schedules.topics
	Topics   []ScheduleTopic
	GroupID  string // the schedule runner's consumer group
	Group    Group
}

// ScheduleTopic describes a topic that stores recurring schedules.
type ScheduleTopic struct {
	Topic
	Source string // the delay topic to which each run of a schedule is written
	// Problems describes the topic's wrong settings. Stopped means that one of those settings keeps all its
	// schedules from running.
	Problems []string
	Stopped  bool
}

// PlanScheduleTopic plans a topic that stores recurring schedules, with the given topic configs. source is
// the delay topic to which their runs are written. Pass nil for existing if the topic is missing.
func PlanScheduleTopic(r TopicRequest, name string, source PlannedTopic, settings map[string]string, existing *ExistingTopic) PlannedTopic {
	settings = maps.Clone(settings)
	settings[keyUnclean] = "false"
	// The delay topic's higher limit leaves room for the headers of a run.
	settings[keySize] = strconv.FormatInt((&planner{r}).bodySize(), 10)
	// Use one partition, so that producers with different partitioners cannot write the same schedule to two partitions.
	p := planner{TopicRequest{Partitions: 1, Replication: source.Replication}}
	if existing != nil {
		p.Existing = map[string]ExistingTopic{name: *existing}
		p.Partitions = existing.Partitions
	}
	return p.topic(name, "schedules", settings)
}

func (j *judge) schedules() {
	for _, name := range j.UnreadSchedules {
		j.add(IDSchedules, Warn, name, "schedules.topics does not include this topic, so its schedules have no runs", "add "+name+" to schedules.topics")
	}
	s := j.Schedules
	if s == nil {
		return
	}
	for _, p := range s.Patterns {
		if len(p.Topics) == 0 {
			j.add(IDSchedules, Warn, p.Path, "no topic matches "+p.Pattern+", or access is denied", "create one (scheduler topics create), or grant READ on it")
		}
	}
	for i := range s.Topics {
		j.scheduleSettings(&s.Topics[i])
		j.scheduleSource(&s.Topics[i])
	}
	if s.Group.Forbidden { // READ implies DESCRIBE, so READ is missing too
		s.Group.Rights = Rights{Known: true}
	}
	if s.Group.Forbidden || s.Group.Err == "" {
		j.right(s.Group.Rights, "group", s.GroupID, opRead, "no schedule runs")
	}
}

func (j *judge) scheduleSettings(t *ScheduleTopic) {
	const fix = "run scheduler topics create --fix-drift"
	switch {
	case t.Err != "":
		j.add(IDSchedules, Fail, t.Name, "the schedule topic cannot be described: "+t.Err, "grant READ on it")
		return
	case t.Configs == nil:
		j.add(IDSchedules, Unknown, t.Name, "the schedule topic's settings cannot be read: "+t.ConfigsErr, j.toReadConfigs("grant DESCRIBE_CONFIGS on the topic"))
	case t.Stopped:
		j.add(IDSchedules, Fail, t.Name, "its schedules have no runs: "+strings.Join(t.Problems, "; "), fix)
	case len(t.Problems) > 0:
		j.add(IDSchedules, Warn, t.Name, strings.Join(t.Problems, "; "), fix+"; a managed service may refuse the setting (docs/operate/connecting.md#managed-kafka)")
	default:
		j.add(IDSchedules, Pass, t.Name, "the schedule topic is compacted and has broker timestamps", "")
	}
	if n := len(t.Partitions); n > 1 {
		j.add(IDSchedules, Warn, t.Name, fmt.Sprintf("the schedule topic has %d partitions: a name that is written to two of them runs twice", n),
			"use Java's partitioner in every producer, and never add partitions")
	}
	j.leaders(&t.Topic)
	j.replication(&t.Topic)
	j.right(t.Rights, "topic", t.Name, opRead, "its schedules have no runs")
}

func (j *judge) scheduleSource(t *ScheduleTopic) {
	for _, s := range j.Sources {
		if s.Name == t.Source {
			j.right(s.Rights, "topic", s.Name, opWrite, "the runs of "+t.Name+" cannot be written")
			return
		}
	}
	j.add(IDSchedules, Fail, t.Name, "its runs go to "+t.Source+", which does not exist or is not a source", "create that topic (scheduler topics create), and add it to sources")
}

// ScheduleAccess lists the resources that recurring schedules use.
type ScheduleAccess struct {
	Group           string
	Transactions    string // the prefix of the runner's transactional ids, or empty under at-least-once delivery
	Topics, Sources []Resource
}

// rules returns a member's ACLs for recurring schedules.
func (s *ScheduleAccess) rules() (rules []AccessRule) {
	if s == nil {
		return nil
	}
	rules = append(rules, AccessRule{Resource{"group", s.Group, literal}, "Read", "members share the schedule topics and commit their progress"})
	if s.Transactions != "" {
		rules = append(rules, AccessRule{Resource{"transactional-id", s.Transactions, prefixed}, "Write", "exactly-once delivery writes runs in transactions"})
	}
	for _, source := range s.Sources {
		rules = append(rules, AccessRule{source, "Write", "the runs of schedules are written as delayed records"})
	}
	return append(rules, s.topicRules()...)
}

// operatorRules returns the ACLs for the command "scheduler schedules". Triggering a run also needs Write
// on the sources, which OperatorAccess already grants.
func (s *ScheduleAccess) operatorRules() []AccessRule {
	if s == nil {
		return nil
	}
	return append(s.topicRules(), AccessRule{Resource{"group", s.Group, literal}, "Describe", "schedules reads the last and skipped runs"})
}

func (s *ScheduleAccess) topicRules() (rules []AccessRule) {
	for _, t := range s.Topics {
		rules = append(rules, AccessRule{t, "Read", "schedules are read"}, AccessRule{t, "DescribeConfigs", "a schedule topic's settings are checked"},
			AccessRule{t, "Write", "operators change schedules, and members write a pause or the last valid version again"})
	}
	return rules
}
