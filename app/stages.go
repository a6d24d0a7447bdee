package app

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"delay-scheduler/kafka"
)

// The stages of a business topic's records, in the order in which a record that fails
// passes them.
const (
	stageBusiness    = "business"
	stageDelay       = "delay"
	stageRetry       = "retry"
	stageRedelivery  = "redelivery"
	stageDeadLetters = "dlq"
)

var stageOrder = []string{stageBusiness, stageDelay, stageRetry, stageRedelivery, stageDeadLetters}

// Stage is one topic on the way of a business topic's records, and what is there. What is
// not known is left out: it is not 0.
type Stage struct {
	Business string `json:"business"`
	Stage    string `json:"stage"` // business, delay, retry, redelivery, dlq
	Topic    string `json:"topic"`
	// EndOffset is that of all partitions together: how many records were ever written,
	// with the markers of transactions.
	EndOffset *int64 `json:"end_offset,omitempty"`
	// Waiting is, for delay and retry, what the scheduler has pending; for business and
	// redelivery how far the group is behind that is furthest; for dlq how many are there.
	Waiting   *int64     `json:"waiting,omitempty"`
	Estimated bool       `json:"estimated,omitempty"` // Waiting is
	Groups    []GroupLag `json:"groups,omitempty"`
	// Oldest is since when the oldest of what waits has been there; a failed record since its
	// first failure.
	Oldest *time.Time `json:"oldest,omitempty"`
	// LastError is of the newest record: an error class, or why it is a dead letter.
	LastError string `json:"last_error,omitempty"`
	Unknown   string `json:"unknown,omitempty"` // why something is not known

	group   string // whose redelivery topic it is
	missing bool   // there is no such topic
}

// GroupLag is how far a consumer group is behind the end of a topic.
type GroupLag struct {
	Group   string `json:"group"`
	Waiting int64  `json:"waiting"`
}

// findStages sorts the topics of a cluster into the stages of the business topics that
// have a source. A dead-letter topic belongs to it whether it is there or not.
func findStages(made *sources, names []string) []Stage {
	there, known := map[string]bool{}, map[[2]string]bool{}
	for _, name := range names {
		there[name] = true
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
		if !made.isSource(name) {
			continue
		}
		s := sourceStage(made, name)
		if !slices.Contains(businesses, s.Business) {
			businesses = append(businesses, s.Business)
		}
		add(s)
		if there[s.Business] && !made.isSource(s.Business) {
			add(Stage{Business: s.Business, Stage: stageBusiness, Topic: s.Business})
		}
		dead := made.of(name).Rules.DeadLetter(name)
		add(Stage{Business: s.Business, Stage: stageDeadLetters, Topic: dead, missing: !there[dead]})
	}
	for _, name := range names {
		if business, group := redeliveryOf(name, businesses); group != "" && !made.isSource(name) {
			add(Stage{Business: business, Stage: stageRedelivery, Topic: name, group: group})
		}
	}
	slices.SortFunc(all, compareStages)
	return all
}

// sourceStage is the stage of a topic that the scheduler reads. A ladder topic may have no
// more than a delay in the configuration; its name says what it is for.
func sourceStage(made *sources, name string) Stage {
	src := made.of(name)
	s := Stage{Business: src.Rules.Business(name), Stage: stageDelay, Topic: name}
	if src.Policy != nil || strings.HasPrefix(strings.TrimPrefix(name, s.Business), ".retry.") {
		s.Stage = stageRetry
	}
	return s
}

// redeliveryOf says whose redelivery topic a name is. Of a topic orders-eu-billing-redelivery
// both orders and orders-eu may be the business topic; the longer name is.
func redeliveryOf(name string, businesses []string) (business, group string) {
	head, ok := strings.CutSuffix(name, redeliverySuffix)
	if !ok {
		return "", ""
	}
	for _, b := range businesses {
		if g, ok := strings.CutPrefix(head, b+"-"); ok && g != "" && len(b) > len(business) {
			business, group = b, g
		}
	}
	return business, group
}

func compareStages(a, b Stage) int {
	return cmp.Or(cmp.Compare(a.Business, b.Business), cmp.Compare(slices.Index(stageOrder, a.Stage), slices.Index(stageOrder, b.Stage)),
		cmp.Compare(rung(a.Topic), rung(b.Topic)), cmp.Compare(a.Topic, b.Topic))
}

// rung is the wait in the name of a ladder topic, such as X.retry.30s; 0 for others.
func rung(topic string) time.Duration {
	d, err := time.ParseDuration(topic[strings.LastIndexByte(topic, '.')+1:])
	if err != nil {
		return 0
	}
	return d
}

// consumers are the groups that the stages themselves name.
func consumers(stages []Stage) (groups []string) {
	for i := range stages {
		if g := stages[i].group; g != "" && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

// survey is what a cluster says of stages.
type survey struct {
	bounds map[string]map[int32]kafka.Bounds
	next   map[string]map[int32]int64 // of the group that is furthest behind
}

// surveyStages fills in what the cluster knows by itself: ends, what is in dead-letter
// topics, and how far groups are behind.
func surveyStages(ctx context.Context, admin *kafka.Admin, stages []Stage, groups []string) (survey, error) {
	v := survey{next: map[string]map[int32]int64{}}
	var topics []string
	for i := range stages {
		if s := &stages[i]; !s.missing && !slices.Contains(topics, s.Topic) {
			topics = append(topics, s.Topic)
		}
	}
	var why map[string]error
	var err error
	if v.bounds, why, err = admin.AllBounds(ctx, topics...); err != nil {
		return v, err
	}
	read := map[string]map[int32]kafka.Bounds{}
	for i := range stages {
		s := &stages[i]
		bounds, ok := v.bounds[s.Topic]
		if !ok {
			s.Unknown = reason(cmp.Or(why[s.Topic], kafka.ErrUnknownTopic))
			continue
		}
		var end, kept int64
		for _, b := range bounds {
			end, kept = end+b.End, kept+b.End-b.Start
		}
		s.EndOffset = &end
		switch s.Stage {
		case stageDeadLetters:
			s.Waiting = &kept
		case stageBusiness, stageRedelivery:
			read[s.Topic] = bounds
		}
	}
	return v, v.lags(ctx, admin, stages, groups, read)
}

// lags fills in how far groups are behind. A group that is not ours to see is no failure.
func (v *survey) lags(ctx context.Context, admin *kafka.Admin, stages []Stage, groups []string, read map[string]map[int32]kafka.Bounds) error {
	for _, group := range groups {
		lags, err := admin.Lags(ctx, group, read)
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		for i := range stages {
			s := &stages[i]
			if s.group == group && err != nil {
				s.Unknown = reason(err)
			}
			lag, ok := lags[s.Topic]
			if !ok || read[s.Topic] == nil {
				continue
			}
			s.Groups = append(s.Groups, GroupLag{group, lag.Offsets})
			if s.Waiting == nil || lag.Offsets > *s.Waiting {
				s.Waiting, v.next[s.Topic] = &lag.Offsets, lag.Next
			}
		}
	}
	for i := range stages {
		s := &stages[i]
		slices.SortFunc(s.Groups, func(a, b GroupLag) int {
			return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(a.Group, b.Group))
		})
		if read[s.Topic] != nil && s.Groups == nil && s.Unknown == "" {
			s.Unknown = "no known consumer group has committed offsets for the topic"
		}
	}
	return nil
}
