package preflight

import (
	"slices"
	"time"
)

// Facts describe a configuration, a cluster and a machine. Here and in the nested types, a field whose
// name ends in Err says why the matching field is unknown.
type Facts struct {
	NoDescribeConfigs bool // the cluster does not support that request

	Now      time.Time
	Settings Settings

	// Unreachable is the error if no broker answered. The fields below are then unset, except LoginFailed and Machine.
	Unreachable string
	LoginFailed bool // a broker answers, but the SASL login fails
	Brokers     []Broker
	Cluster     Rights
	Security    Security

	Patterns    []Pattern
	Sources     []Source
	DeadLetters []DeadLetter
	Targets     []Topic // the targets that targets.allow lists by name, and the topics of RedeliveryPatterns
	Group       Group
	Machine     Machine

	Topics      map[string]bool // the names of visible topics: all, if a source is a pattern
	OtherGroups *GroupSearch    // other scheduler groups that have commits for the sources; nil if there was no search
	State       *StateTopic     // the topic for pauses and rate limits; nil if it is neither configured nor visible
	Progress    *ProgressTopic  // nil if the topic was not examined
	Status      *StatusTopic    // nil if status.enabled is false
	Schedules   *Schedules      // nil if schedules.topics is empty

	Transactions *Transactions // nil under at-least-once delivery

	Previous    []PreviousState // previous groups' pauses on which no operator has decided in this group
	PreviousErr string
	// Unchecked names the parts of the check for which no time was left. If Topics is nil too, only the brokers were checked.
	Unchecked []string

	RetryReaders *ReaderSearch // nil if there is no retry topic, or there was no search

	Redeliveries []RedeliveryBacklog // nil if they were not examined
	// RedeliveryTopics has the names and configs of the redelivery topics whose configs are readable.
	RedeliveryTopics []Topic
	// RedeliveryPatterns has the entries of targets.allow such as orders-*-redelivery, each with the visible redelivery topics
	// of the sources that it allows. It is nil if there was no search.
	RedeliveryPatterns []Pattern

	Partitioners []TargetPartitioner // nil if they were not examined

	Stages []Stages // of the sources' business topics; nil if they were not examined

	Actions         []ActionAccess // the ACLs for changes and replays, if the process serves them
	UnreadSchedules []string       // the sources' schedule topics that exist, and that schedules.topics leaves out
}

// Settings are the configuration values that the checks need.
type Settings struct {
	ClientID       string // the prefix of our members' client ids
	Group          string
	InstanceID     string
	FastFailover   bool
	SessionTimeout time.Duration
	MaxSkew        time.Duration
	Allow          []string // targets.allow of all sources together
	Business       []string // the business_topic settings of all sources
	Budget         int64    // memory.budget, bytes
	MaxInFlight    int64    // memory.max_in_flight, bytes
	MemoryNeed     int64    // the most memory that the process uses with these settings, in bytes
	ScheduleMemory int64    // the part of MemoryNeed that is for schedules at their limits
	DLQMemory      int64    // the part that is for the DLQ service
	Reads          TargetReads
	// Listen is the setting http.listen. Unprotected describes the data that other machines can read there without a token.
	Listen, Unprotected string
	// Joined means that the process running the checks is a member of the group.
	Joined bool
	// Rules maps each configuration key that all group members must agree on to a hash of its value. If Rules
	// is empty, the members' settings are not compared.
	Rules map[string]string
}

// Rights are the operations that our principal may perform on a resource, by their Kafka names, such as
// READ or DESCRIBE_CONFIGS.
type Rights struct {
	Known      bool
	Operations []string
	Err        string
}

// Has reports whether an operation is allowed.
func (r Rights) Has(operation string) bool { return slices.Contains(r.Operations, operation) }

// Broker is one node of the cluster.
type Broker struct {
	ID   int32
	Addr string // as the cluster advertises it
	Err  string // why connecting to the broker failed

	Requests    []Request
	RequestsErr string
	Configs     map[string]string
	ConfigsErr  string
}

// Request is a Kafka API that the scheduler uses, with the versions that it and the broker support.
type Request struct {
	Name         string
	Need, Speak  int16 // the lowest API version that the scheduler needs, and the highest that the scheduler supports
	Offered      bool
	Lowest, Most int16 // the range of versions that the broker supports
}

// Security says whether the cluster has authentication or ACLs.
type Security struct {
	Known, Secured bool
	How            string // how Secured was determined, or why it is unknown
}

// Pattern is one entry of sources[].topics.
type Pattern struct {
	Path    string // the entry's place in the configuration, such as sources[0].topics[1]
	Pattern string
	Topics  []string // the topics whose first matching pattern is this one
}

// Topic is one topic of the cluster.
type Topic struct {
	Name       string
	Missing    bool
	Err        string // why an existing topic cannot be described
	Partitions []Partition
	Configs    map[string]string
	ConfigsErr string
	Rights     Rights
}

// Replication returns the lowest replica count of the topic's partitions, or 0 if unknown. It uses the
// lowest because a partition has extra replicas while it is reassigned.
func (t Topic) Replication() (least int) {
	for i, p := range t.Partitions {
		if i == 0 || p.Replicas < least {
			least = p.Replicas
		}
	}
	return least
}

// Partition is one partition of a topic.
type Partition struct {
	ID               int32
	Leader           bool
	Replicas, InSync int
}

// Source is a delay or retry topic that the scheduler reads.
type Source struct {
	Topic
	Path       string // the matching entry of the configuration, such as sources[0]
	MaxDelay   time.Duration
	Carry      bool
	CarryAuto  bool
	DeadLetter string
	Pending    []Pending
	PendingErr string
	// Newest is the latest timestamp that a broker has set on a record of the topic (LogAppendTime), or zero if unknown.
	Newest time.Time
	// Foreign maps each partition whose commit another program wrote to a text that says how this was detected.
	Foreign map[int32]string
	// NoID means that the brokers report no topic id.
	NoID bool
	// OtherTopic lists the partitions whose commit was written for another topic id, as after the topic was recreated.
	OtherTopic []int32
	// Held lists the partitions with records that may have been delivered before, and wait for an operator to send or drop them.
	Held []int32
	// Starts has an entry for each partition whose commit does not say what was delivered.
	Starts []Start
	// Risks counts, for each partition that was scanned, the pending records that Kafka may delete before they are due.
	Risks []Risk
	// Commits has an entry for each examined partition that has records above its committed offset.
	Commits []CommitProgress
	// Misplaced says why sampled records with a delay-name are not in the partition that their key maps to now.
	// It is empty if no such record was found.
	Misplaced string
}

// Risk counts the pending records of a partition that Kafka may delete before they are due.
type Risk struct {
	Partition   int32
	Records     int64
	DelayMillis int64  // the longest delay of these records, from timestamp to due time
	Err         string // why the count is incomplete
}

// Pending is a partition's oldest pending record.
type Pending struct {
	Partition int32
	Offset    int64
	Timestamp time.Time
	Due       time.Time // zero if the record has none or it is unknown
	Target    string    // empty for a cancel, or for a record that will be dead-lettered
	// Group is set if the record is a retry for only one consumer group.
	Group string
	// Nowhere means that the record's target topic does not exist or is hidden by ACLs.
	Nowhere bool
}

// DeadLetter is a dead-letter topic of one or more sources.
type DeadLetter struct {
	Topic
	Sources []string // the sources that use this dead-letter topic
	// Matched is a pattern in sources[].topics that also matches this dead-letter topic, if there is one.
	Matched string
}

// Group describes the scheduler's consumer group.
type Group struct {
	Err string // why the consumer group cannot be described
	// Forbidden means that ACLs deny describing the group, and therefore also joining it.
	Forbidden bool
	State     string // Kafka's group state; empty if the group does not exist
	Type      string // the protocol type, normally consumer
	Protocol  string // the partition assignor
	// Next means that the group uses the new consumer protocol (KIP-848), which the scheduler cannot join.
	Next    bool
	Members []Member
	Rights  Rights
}

// Member is one member of the group.
type Member struct {
	ClientID, InstanceID, Host string
	ID                         string
	Subscription               *Subscription // nil if unknown, as during a rebalance
}

// Subscription is the metadata that a member sent when it joined the group.
type Subscription struct {
	Topics []string
	Rules  map[string]string // hashes of the member's settings, as in Settings.Rules; empty if it announces none
	// Release is the member's version. It is empty up to 1.1.0.
	Release string
	// Upgraded means that the member announces that it reads every commit format and obeys cancels, expiry, pauses and rate limits.
	Upgraded bool
	// Progress means that the member uses the progress topic, as all do after 1.1.0.
	Progress bool
	// Partitions is the number of partitions assigned to the member.
	Partitions int
	// Assigned is that number for each topic.
	Assigned map[string]int
	// Seen is how many partitions each of Topics had when the member joined. It is nil if the member does not say.
	Seen map[string]int
	// Limited has the patterns of the member's targets.limits, if LimitedKnown is true.
	Limited      []string
	LimitedKnown bool
	// Standby means that the member needs no part of a rate limit while it has no partitions.
	Standby bool
}

// GroupSearch is the result of a search for other scheduler groups on the sources.
type GroupSearch struct {
	Found     []OtherGroup
	Searched  int    // the number of groups examined
	Err       string // why the search is incomplete
	Forbidden bool   // the search is incomplete because an ACL is missing
	Left      []LeftTopic
}

// LeftTopic is a source or schedule topic that our group leaves alone, because another group runs it.
type LeftTopic struct{ Name, Why, Do string }

// OtherGroup is another scheduler's consumer group that has commits for our sources.
type OtherGroup struct {
	// MayGiveWay is true if the group may have just started, and be about to leave the topics alone.
	MayGiveWay bool

	ID      string
	Topics  []string // our source topics for which that group has commits
	Reading []string // the topics in Topics that a member of that group subscribes to now
	Err     string   // why that group's members are unknown
}

// Machine describes the memory limits of the machine that runs the checks.
type Machine struct {
	MemoryLimit int64  // the container's limit in bytes, or 0
	LimitFrom   string // the file that MemoryLimit was read from
	GoLimit     int64  // GOMEMLIMIT in bytes, or 0
}
