package preflight

import (
	"fmt"
	"slices"
	"strconv"
)

// SizeLimit returns max.message.bytes from a topic's configs, or 0 if it is unknown.
func SizeLimit(configs map[string]string) int64 {
	n, err := strconv.ParseInt(configs[keySize], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Stages is a business topic with the names of its delay, retry, redelivery, schedule and dead-letter topics.
type Stages struct {
	Business string
	Limit    int64 // the business topic's max.message.bytes, or 0 if unknown
	Topics   []string
}

// sizeLimits warns of each topic that takes smaller records than its business topic.
func (j *judge) sizeLimits() {
	topics := slices.Clone(j.RedeliveryTopics)
	for _, s := range j.Sources {
		topics = append(topics, s.Topic)
	}
	for _, d := range j.DeadLetters {
		topics = append(topics, d.Topic)
	}
	if j.Schedules != nil {
		for _, s := range j.Schedules.Topics {
			topics = append(topics, s.Topic)
		}
	}
	limits := map[string]int64{}
	for _, t := range topics {
		limits[t.Name] = SizeLimit(t.Configs)
	}
	for _, s := range j.Stages {
		for _, name := range s.Topics {
			if limit := limits[name]; limit > 0 && limit < s.Limit {
				j.add(IDSizeLimit, Warn, name, fmt.Sprintf("%s is %d, and that of %s is %d: its largest records do not fit", keySize, limit, s.Business, s.Limit),
					"run scheduler topics create --topic "+s.Business+", which raises the limits")
			}
		}
	}
}
