// Package progress defines the settings of the progress topic, which stores the completed offsets that do not
// fit in a commit. It also keeps a member from starting without that topic.
package progress

import (
	"strconv"
	"time"

	"delay-scheduler/service/cluster/preflight"
)

const (
	// Partitions is the partition count of a new progress topic. Any count works. With several, writes
	// continue while one partition has no leader.
	Partitions = 3
	// LeastRetention is the shortest retention of a new progress topic.
	LeastRetention = 30 * 24 * time.Hour
	// MessageBytes is the max.message.bytes of a new progress topic: Kafka's default, which fits
	// offset.MaxProgressRecord. It is set explicitly, because a broker may be configured with a lower default.
	MessageBytes = 1048588

	usualReplication = 3
)

// Cluster holds the cluster facts that a new progress topic's settings depend on. Zero means unknown.
type Cluster struct {
	Brokers                 int
	SourceReplication       int16 // the highest replication factor of a source
	OffsetsRetentionMinutes int64 // the brokers' offsets.retention.minutes
}

// Settings describes a topic to create.
type Settings struct {
	Partitions  int32
	Replication int16
	Configs     map[string]string
}

// Topic returns the plan of a progress topic with these settings.
func (s Settings) Topic(name string) preflight.PlannedTopic {
	return preflight.PlannedTopic{Name: name, Role: "progress", Partitions: s.Partitions, Replication: s.Replication, Configs: s.Configs}
}

// Wanted returns the settings of a new progress topic.
//
// Every source depends on this topic, so it gets as many replicas as any source, and three if the cluster
// allows. It keeps records for twice as long as the brokers keep the commits that refer to them.
func Wanted(c Cluster) Settings {
	replication := max(c.SourceReplication, int16(min(c.Brokers, usualReplication)), 1)
	inSync := "1"
	if replication >= usualReplication {
		inSync = "2"
	}
	retentionMs := max(LeastRetention.Milliseconds(), 2*c.OffsetsRetentionMinutes*time.Minute.Milliseconds())
	return Settings{Partitions: Partitions, Replication: replication, Configs: map[string]string{
		"cleanup.policy":      "delete",
		"retention.ms":        strconv.FormatInt(retentionMs, 10),
		"retention.bytes":     "-1",
		"min.insync.replicas": inSync,
		"max.message.bytes":   strconv.Itoa(MessageBytes),
		// With the broker's timestamps, retention does not depend on a member's clock.
		"message.timestamp.type": "LogAppendTime",
	}}
}
