package preflight

import (
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// topicIDs warns of sources without a topic id, because a recreated topic would go unnoticed.
func (j *judge) topicIDs() {
	var without []string
	for _, s := range j.Sources {
		if s.NoID {
			without = append(without, s.Name)
		}
	}
	if len(without) > 0 {
		j.add(IDTopicIDs, Warn, "sources", fmt.Sprintf("the brokers report no topic id for %s: a recreated topic or a failover to a mirror may go undetected", listNames(without)),
			"use Kafka 2.8 or later, and do not set kafka.version below 2.8")
	}
}

// startPositions reports partitions where the scheduler cannot tell which records were already delivered. Either
// the commit was written for another topic id, or records already wait for an operator to send or drop them.
func (j *judge) startPositions() {
	const decide = "inspect them with scheduler offsets show, then send or drop them with scheduler offsets accept"
	for _, s := range j.Sources {
		if len(s.OtherTopic) > 0 {
			// Inside a running scheduler this is only a warning. Within seconds that scheduler replaces the commit, and
			// reports any records that an operator must send or drop.
			severity := Fail
			if j.Settings.Joined {
				severity = Warn
			}
			j.add(IDCommitTopic, severity, s.Name, fmt.Sprintf("the commits of partitions %s were written for another topic of this name, as after a MirrorMaker failover or a recreated topic: which records were delivered is unknown", listPartitions(s.OtherTopic)),
				"start the scheduler, which holds the overdue records; "+decide)
		}
		if len(s.Held) > 0 {
			j.add(IDHeld, Warn, s.Name, fmt.Sprintf("partitions %s hold records that may have been delivered before", listPartitions(s.Held)), decide)
		}
	}
}

// mirrors warns if a source pattern matches a topic that looks like a MirrorMaker 2 remote topic, ALIAS.topic.
func (j *judge) mirrors() {
	for _, p := range j.Patterns {
		for _, topic := range p.Topics {
			alias, original, dotted := strings.Cut(topic, ".")
			named := slices.ContainsFunc(j.Patterns, func(p Pattern) bool { return p.Pattern == topic })
			if !dotted || named || !delay.MatchGlob(p.Pattern, original) || !j.looksMirrored(topic, alias, original) {
				continue
			}
			j.add(IDMirror, Warn, topic, fmt.Sprintf("%s (%s) matches what looks like a mirror of %s from cluster %s: if a scheduler runs there, both deliver its records", p.Path, p.Pattern, original, alias),
				"narrow the pattern, or list the topic by name in sources if it is meant to be read")
		}
	}
}

// looksMirrored reports whether a topic named alias.original is probably a MirrorMaker copy. Any one sign is enough: a
// topic named original exists, MirrorMaker's own topics for the alias exist, or the topic's dead-letter topic is missing.
func (j *judge) looksMirrored(topic, alias, original string) bool {
	for _, name := range []string{original, alias + ".heartbeats", alias + ".checkpoints.internal", "mm2-offsets." + alias + ".internal", "mm2-offset-syncs." + alias + ".internal"} {
		if j.Topics[name] {
			return true
		}
	}
	return slices.ContainsFunc(j.DeadLetters, func(d DeadLetter) bool { return d.Missing && slices.Contains(d.Sources, topic) })
}
