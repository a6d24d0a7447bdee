package preflight

import (
	"fmt"
	"slices"
	"strings"
)

// Resource is the Kafka resource that an ACL applies to.
type Resource struct {
	Type    string `json:"resource_type"` // topic, group, cluster, transactional-id
	Name    string `json:"name"`          // * matches all
	Pattern string `json:"pattern"`       // literal, prefixed
}

// Kafka's resource pattern types.
const (
	literal  = "literal"
	prefixed = "prefixed"
)

// TopicResource returns the ACL resource for a topic name or glob. It returns false for a glob that an
// ACL cannot express, because ACLs support only literal names and prefixes.
func TopicResource(pattern string) (Resource, bool) {
	r := Resource{Type: "topic", Name: pattern, Pattern: literal}
	head := strings.TrimRight(pattern, "*")
	meta := strings.ContainsAny(pattern, "*?")
	switch {
	case !meta:
		return r, true
	case strings.ContainsAny(head, "*?"):
		return Resource{}, false
	case head == "":
		r.Name = "*"
		return r, true
	}
	r.Name = head
	r.Pattern = prefixed
	return r, true
}

// AccessRequest lists the resources that the service uses.
type AccessRequest struct {
	Group                         string
	Sources, DeadLetters, Targets []Resource
	// Reads adds Read on the Targets, except on *.
	Reads TargetReads
	// Old means that the brokers are older than 3.0, and so require the IdempotentWrite ACL.
	Old bool
	// Decisions is the consumer group whose commits store operators' decisions to send or drop records that may
	// already have been delivered.
	Decisions string
	// DecisionAuthors is the consumer group that stores which operator made each decision in the group Decisions.
	DecisionAuthors string
	// Checks adds the optional ACLs for the commands "scheduler check" and "scheduler offsets accept", and for
	// reading each source's retention and the broker clock.
	Checks bool
	// Consumers are the consumer groups that have redelivery topics. If Checks is set, ACLs to read their lag are added.
	Consumers []string
	// Desk is the DLQ service's consumer group, and Replays the group that stores the progress of
	// replays. Both are empty without the DLQ service.
	Desk, Replays string
	// OtherGroups adds the right to see all groups and their commits. With Checks, it also adds the right that shows that none is hidden.
	OtherGroups bool
	// State is the topic in which members share pauses and rate limits, or empty if the group uses neither.
	State string
	// CreateState adds the Create ACL on the state topic.
	CreateState bool
	// Progress is the name of the progress topic, or empty to add no ACLs for it.
	Progress string
	// CreateProgress adds the Create ACL on the progress topic.
	CreateProgress bool
	// Status is the name of the status topic, or empty to add no ACLs for it. CreateStatus adds the Create ACL on that topic.
	Status       string
	CreateStatus bool
	// Carried lists the source topics with carry: auto or true, to which the scheduler appends old pending records again.
	Carried []Resource
	// Transactions is the prefix of the transactional ids, or empty under at-least-once delivery.
	Transactions string
	// Schedules is nil without recurring schedules.
	Schedules *ScheduleAccess
}

// AccessRule is one ACL to grant, with the reason.
type AccessRule struct {
	Resource
	Operation string `json:"operation"`
	Why       string `json:"why"`
}

// The reasons for the ACLs of replays.
const (
	WhyReplayReads     = "a replay reads its target for the partitioner, and to look up what it wrote before an interruption"
	WhyReplayDescribes = "a replay reads its target's cleanup policy"
	WhyReplayTransacts = "a replay uses transactions under exactly-once, and for a target that is compacted or unreadable"
)

// Access returns the minimal ACLs that the service needs. READ and WRITE imply DESCRIBE.
func Access(r AccessRequest) []AccessRule {
	var rules []AccessRule
	add := func(res Resource, operation, why string) { rules = append(rules, AccessRule{res, operation, why}) }
	add(Resource{"group", r.Group, literal}, "Read", "membership and commits")
	whySources := "delayed and failed records are read"
	if r.Schedules != nil && r.Reads.Search {
		whySources += ", and a crash repeats no run of a schedule that its source shows"
	}
	for _, s := range r.Sources {
		add(s, "Read", whySources)
	}
	for _, t := range r.Targets {
		add(t, "Write", "records that are due are written")
	}
	for _, d := range r.DeadLetters {
		add(d, "Write", "refused records are written")
	}
	if r.Transactions != "" {
		add(Resource{"transactional-id", r.Transactions, prefixed}, "Write", "exactly-once delivery writes records and commits in transactions")
		for _, t := range slices.Concat(r.Targets, r.DeadLetters) {
			add(t, "DescribeConfigs", "partitions below min.insync.replicas are kept out of the transactions of healthy targets")
		}
	}
	for _, s := range r.Carried {
		const why = "carry reads retention.ms and appends pending records to their source again"
		add(s, "Write", why)
		add(s, "DescribeConfigs", why)
	}
	if r.State != "" {
		const why = "members read pauses, confirm them and share rate limits"
		add(Resource{"topic", r.State, literal}, "Read", why)
		add(Resource{"topic", r.State, literal}, "Write", why)
		if r.CreateState {
			add(Resource{"topic", r.State, literal}, "Create", why)
		}
	}
	rules = slices.Concat(rules, r.progressRules(), r.statusRules(), r.Schedules.rules())
	if r.Desk != "" {
		add(Resource{"group", r.Desk, literal}, "Read", "the DLQ service reads dead letters")
		for _, d := range r.DeadLetters {
			add(d, "Read", "the DLQ service reads dead letters")
		}
	}
	if r.Replays != "" {
		// It is prefixed, because replays use further groups.
		add(Resource{"group", r.Replays, prefixed}, "Read", "dead letters are replayed, to the topics above")
		add(Resource{"transactional-id", r.Replays + ".", prefixed}, "Write", WhyReplayTransacts)
		for _, t := range r.Targets {
			add(t, "DescribeConfigs", WhyReplayDescribes)
			if t.Name != "*" && r.Reads.of(t.Name).why() == "" { // Otherwise addTargetReads decides.
				add(t, "Read", WhyReplayReads)
			}
		}
		for _, s := range r.Sources {
			add(s, "DescribeConfigs", WhyReplayDescribes)
		}
	}
	if r.Old {
		add(Resource{"cluster", "kafka-cluster", literal}, "IdempotentWrite", "idempotent sends, for brokers older than 3.0")
	}
	if r.Checks {
		for _, s := range r.Sources {
			add(s, "DescribeConfigs", "check and the retention margin read settings")
		}
		for _, d := range slices.Concat(r.DeadLetters, r.Targets) {
			if d.Name != "*" {
				add(d, "DescribeConfigs", "check reads settings")
			}
		}
		if r.State != "" {
			add(Resource{"topic", r.State, literal}, "DescribeConfigs", "check reads settings")
		}
		add(Resource{"cluster", "kafka-cluster", literal}, "DescribeConfigs", "check reads the brokers' settings")
		add(Resource{"topic", "__consumer_offsets", literal}, "Describe", "the broker clock is read after a local clock jump")
		for _, group := range r.Consumers {
			add(Resource{"group", group, literal}, "Describe", "stages and metrics report the group's lag")
		}
		if r.Decisions != "" {
			add(Resource{"group", r.Decisions, literal}, "Read", "offsets accept writes decisions about held records, and the service reads them")
		}
		if r.DecisionAuthors != "" {
			add(Resource{"group", r.DecisionAuthors, literal}, "Read", "offsets accept and the console record who decided on held records")
		}
	}
	rules = r.addTargetReads(dropRedundant(rules))
	if r.OtherGroups {
		// Add these broad ACLs after dropRedundant, which would otherwise remove the narrower ACLs that
		// they cover. The list is then still complete if an administrator leaves out the broad ones.
		if r.Checks {
			add(Resource{"cluster", "kafka-cluster", literal}, "Describe", "check verifies that no group is hidden")
		}
		rules = append(rules, OtherGroupsRule())
	}
	return rules
}

// OtherGroupsRule returns the ACL with which a scheduler finds other groups. It needs none on the cluster, because
// brokers list the groups that a principal may describe.
func OtherGroupsRule() AccessRule {
	return AccessRule{Resource{"group", "*", literal}, "Describe", "other scheduler groups on the same sources are detected, so that no record is delivered twice"}
}

// progressRules returns a member's ACLs on the progress topic.
func (r AccessRequest) progressRules() (rules []AccessRule) {
	why := "the progress topic stores which records are complete, so that a restart repeats none"
	operations := []string{"Read", "Write", "DescribeConfigs"}
	switch {
	case r.Progress == "":
		return nil
	case r.CreateProgress:
		operations = append(operations, "Create")
	}
	for _, operation := range operations {
		rules = append(rules, AccessRule{Resource{"topic", r.Progress, literal}, operation, why})
	}
	return rules
}

// OperatorAccess returns the minimal ACLs for the commands "scheduler pending" and "scheduler targets".
func OperatorAccess(r AccessRequest) []AccessRule {
	var rules []AccessRule
	add := func(res Resource, operation, why string) { rules = append(rules, AccessRule{res, operation, why}) }
	add(Resource{"group", r.Group, literal}, "Describe", "pending and targets read the commits and list the members")
	for _, s := range r.Sources {
		add(s, "Read", "pending reads the sources")
	}
	if r.Progress != "" {
		add(Resource{"topic", r.Progress, literal}, "Read", "pending reads which records are complete")
	}
	if r.Status != "" {
		add(Resource{"topic", r.Status, literal}, "Read", "status and targets list read the members' reports")
	}
	for _, s := range r.Sources {
		add(s, "Write", "pending cancel, reschedule and release append to the sources")
	}
	for _, t := range r.Targets {
		add(t, "Describe", "targets checks that a target exists")
	}
	rules = append(rules, r.Schedules.operatorRules()...)
	for _, operation := range []string{"Read", "Write", "Create", "DescribeConfigs"} {
		add(Resource{"topic", r.State, literal}, operation, "targets pause creates and checks the state topic, and stores pauses in it")
	}
	if r.Old {
		add(Resource{"cluster", "kafka-cluster", literal}, "IdempotentWrite", "idempotent sends, for brokers older than 3.0")
	}
	return dropRedundant(rules)
}

func dropRedundant(rules []AccessRule) []AccessRule {
	var out []AccessRule
	for i, r := range rules {
		needed := true
		for k, o := range rules {
			if k == i || o.Operation != r.Operation || o.Type != r.Type || !o.covers(r.Resource) {
				continue
			}
			needed = needed && r.covers(o.Resource) && i < k // keep the first of two equal rules
		}
		if needed {
			out = append(out, r)
		}
	}
	return out
}

func (r Resource) covers(other Resource) bool {
	switch {
	case r == other, r.Name == "*" && r.Pattern == literal:
		return true
	case r.Pattern == prefixed:
		return other.Name != "*" && strings.HasPrefix(other.Name, r.Name)
	}
	return false
}

// Command returns the kafka-acls.sh command that grants the rule to principal. properties is the
// optional --command-config file.
func (r AccessRule) Command(brokers, properties, principal string) string {
	on := "--cluster"
	if r.Type != "cluster" {
		on = fmt.Sprintf("--%s %s --resource-pattern-type %s", r.Type, quoted(r.Name), r.Pattern)
	}
	connect := quoted(brokers)
	if properties != "" {
		connect += " --command-config " + quoted(properties)
	}
	return fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal %s --operation %s %s", connect, quoted(principal), r.Operation, on)
}

func quoted(s string) string {
	plain := func(c rune) bool {
		return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("._-:,/@=", c)
	}
	if s != "" && strings.IndexFunc(s, func(c rune) bool { return !plain(c) }) < 0 {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
