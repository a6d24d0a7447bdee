package cluster

import (
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/pending"
)

// These limits shorten the page's list of records that wait for an operator. After a failover, every partition has such records.
const (
	maxHeldTopics     = 10
	maxHeldPartitions = 12 // for each topic
)

// holds is the page's list of possibly delivered records, which wait until an operator runs "scheduler offsets accept".
type holds struct {
	Topics     []heldTopic
	Partitions int
	MoreTopics int
}

// heldTopic lists one topic's records that wait for an operator, with the commands that show them and that send or drop them.
type heldTopic struct {
	Topic        string
	Partitions   []heldPartition
	More         int
	Show, Accept string // "scheduler offsets" command lines; Accept still needs the flags that choose send or drop
}

type heldPartition struct {
	Name        string
	First, Last int64     // the range of held offsets, inclusive
	DueBy       time.Time // only records due by this time are held; zero: all are
	CopiesOnly  bool
	Records     *int64 // the number of held records; nil without a report from the partition's owner
}

// newHolds groups the partitions that have held records by topic. all must be sorted by topic.
func newHolds(all []partition, c *config.Config) (h holds) {
	for _, p := range all {
		if p.Hold == nil {
			continue
		}
		h.Partitions++
		if n := len(h.Topics); n == 0 || h.Topics[n-1].Topic != p.Topic {
			h.Topics = append(h.Topics, heldTopic{Topic: p.Topic, Show: command(c, "show", p.Topic), Accept: command(c, "accept", p.Topic)})
		}
		t := &h.Topics[len(h.Topics)-1]
		if len(t.Partitions) == maxHeldPartitions {
			t.More++
			continue
		}
		held := heldPartition{Name: p.Name, First: p.Hold.From, Last: p.Hold.Below - 1, CopiesOnly: p.Hold.Due == 0}
		if !pending.HoldsAnyDue(p.Hold, wall.Now()) {
			held.DueBy = safejson.Time(p.Hold.Due)
		}
		if p.Report != nil {
			held.Records = &p.Report.Held.Records
		}
		t.Partitions = append(t.Partitions, held)
	}
	h.MoreTopics = max(0, len(h.Topics)-maxHeldTopics)
	h.Topics = h.Topics[:len(h.Topics)-h.MoreTopics]
	return h
}

func command(c *config.Config, verb, topic string) string {
	words := []string{"scheduler", "offsets", verb, "--brokers", strings.Join(c.Kafka.Brokers, ","), "--group-id", c.Group.ID, "--topic", topic}
	for i := range words {
		words[i] = notation.ShellQuote(words[i])
	}
	return strings.Join(words, " ")
}
