// Package stage reports where a business topic's records are: in the topic itself or in its delay, retry, redelivery and
// dead-letter topics. Call Read for a single query, run a Monitor to poll for metrics, or use a Survey for the web console.
package stage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/redelivery"
	"delay-scheduler/service/cluster/setup"
)

// These are the stages of a business topic, in the order in which a failing record passes through them.
const (
	Business    = "business"
	Delay       = "delay"
	Retry       = "retry"
	Redelivery  = "redelivery"
	DeadLetters = "dlq"
)

var order = []string{Business, Delay, Retry, Redelivery, DeadLetters}

// Stage describes a business topic or one of its delay, retry, redelivery and dead-letter topics. Unknown values are nil.
type Stage struct {
	Business string `json:"business"`
	Stage    string `json:"stage"` // business, delay, retry, redelivery, dlq
	Topic    string `json:"topic"`
	// EndOffset is summed over the partitions and includes transaction markers.
	EndOffset *int64 `json:"end_offset,omitempty"`
	// Waiting counts the topic's waiting records. For a delay or retry topic, these are the pending records. For a business or
	// redelivery topic, it is the largest consumer group lag. For a dead-letter topic, it is all retained records.
	Waiting   *int64     `json:"waiting,omitempty"`
	Estimated bool       `json:"estimated,omitempty"` // Waiting is an estimate
	Groups    []GroupLag `json:"groups,omitempty"`
	// Oldest is when the oldest waiting record was written or first failed. Snoozed records are left out.
	Oldest *time.Time `json:"oldest,omitempty"`
	// LastError is the newest record's error class, or its dead-letter reason.
	LastError string `json:"last_error,omitempty"`
	Unknown   string `json:"unknown,omitempty"` // why a value is missing

	Rate    *float64 `json:"-"` // offsets written per second; only a Survey sets it
	Missing bool     `json:"-"` // the topic does not exist
	Denied  bool     `json:"-"` // Waiting is unknown because an ACL is missing

	group string        // the consumer group that reads a redelivery topic
	delay time.Duration // the delay of a fixed-delay retry topic, for sorting
}

// Fail notes why the stage's waiting records cannot be counted.
func (s *Stage) Fail(err error) {
	s.Unknown = inspect.ErrText(err)
	s.Denied = connection.IsForbidden(err)
}

// GroupLag is a consumer group's lag on a topic.
type GroupLag struct {
	Group   string `json:"group"`
	Waiting int64  `json:"waiting"`
}

// find returns a Stage for each topic in names that is a source, or a source's business, redelivery or dead-letter topic. It
// includes a source's dead-letter topic even if that does not exist yet.
func find(sources *setup.Sources, names []string) []Stage {
	exists := map[string]bool{}
	known := map[[2]string]bool{}
	for _, name := range names {
		exists[name] = true
	}
	var all []Stage
	var businesses []string
	add := func(s Stage) {
		if key := [2]string{s.Business, s.Topic}; !known[key] {
			known[key] = true
			all = append(all, s)
		}
	}
	for _, name := range names {
		if !sources.IsSource(name) {
			continue
		}
		s := sourceStage(sources, name)
		if !slices.Contains(businesses, s.Business) {
			businesses = append(businesses, s.Business)
		}
		add(s)
		if exists[s.Business] && !sources.IsSource(s.Business) {
			add(Stage{Business: s.Business, Stage: Business, Topic: s.Business})
		}
		dead := sources.Of(name).Rules.DeadLetter(name)
		add(Stage{Business: s.Business, Stage: DeadLetters, Topic: dead, Missing: !exists[dead]})
	}
	for _, name := range names {
		if business, group := redelivery.Split(name, businesses); group != "" && !sources.IsSource(name) {
			add(Stage{Business: business, Stage: Redelivery, Topic: name, group: group})
		}
	}
	slices.SortFunc(all, compare)
	return all
}

// sourceStage classifies a source topic. It is a retry topic if it has a retry policy or is one of a series of fixed-delay retry
// topics (a ladder). Otherwise it is a delay topic.
func sourceStage(sources *setup.Sources, name string) Stage {
	business, role := sources.Locate(name)
	src := sources.Of(name)
	s := Stage{Business: business, Stage: Delay, Topic: name, delay: cmp.Or(src.Rules.Ladder[name], ladderDelay(name))}
	if src.Policy != nil || role == delay.RoleLadder {
		s.Stage = Retry
	}
	return s
}

func compare(a, b Stage) int {
	return cmp.Or(cmp.Compare(a.Business, b.Business), cmp.Compare(slices.Index(order, a.Stage), slices.Index(order, b.Stage)),
		cmp.Compare(a.delay, b.delay), cmp.Compare(a.Topic, b.Topic))
}

// ladderDelay returns the delay in a name such as X.retry.30s, or 0.
func ladderDelay(topic string) time.Duration {
	d, err := time.ParseDuration(topic[strings.LastIndexByte(topic, '.')+1:])
	if err != nil {
		return 0
	}
	return d
}

func redeliveryGroups(stages []Stage) (groups []string) {
	for i := range stages {
		if g := stages[i].group; g != "" && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}
