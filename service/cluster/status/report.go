package status

import (
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
)

const (
	// Interval is the time between two reports of a process. A change of its health is reported at once.
	Interval = 2 * time.Second
	// SilentAfter is the age at which a report is out of date, so that its member's state is unknown. It allows for two missed
	// reports.
	SilentAfter = 6 * time.Second
)

// Report is the health and the figures that one process writes to the status topic. It has no record keys, delay-names or
// payloads, but may name tenants. Treat its text as untrusted, because it comes from another process.
type Report struct {
	Group      string
	Process    string // random, and new at each start
	Member     string // the id in the consumer group; empty until the process has joined
	Generation int32
	DLQOnly    bool // the process runs the DLQ service and no scheduler
	Stopped    bool // the process has stopped cleanly, and this is its last report

	Host    string // the host name, which in Kubernetes is the pod's name
	Listen  string // the HTTP server's address, as bound
	Version string
	Started time.Time
	At      time.Time // when the report was made, by the process's clock; it never decides the report's age
	// Store is the id of the process's dead-letter store, or empty if it has none. Processes that share a store report the same
	// id.
	Store       string
	DeadLetters *DeadLetters // nil if the process does not run the DLQ service

	Ready     bool
	NotReady  string // why Ready is false, as in /readyz
	NoSources bool   // no topic matches the configured sources
	Troubles  []kafkaio.Trouble

	Used, Budget int64  // the use of memory.budget and its limit, in bytes
	Lowered      string // how memory.budget was lowered to fit the container; empty if it was not
	Partitions   []Partition
	Forecast     *figures.Forecast // the pending records, counted by due time; nil if not known
	// Recent covers about the last minute, and Total the time since the start.
	Recent, Total figures.Period
	Lanes         []forward.LaneStatus // the send queues, by target, that have or had an error
	Outages       []monitor.Outage
	Limited       map[string]int // by target, the due records that wait for a pause or a rate limit
	Tenants       *TenantReport  // nil if the process does not tell tenants apart
	Repeats       figures.RepeatRisks
	Pauses        state.Pauses
	Retries       []figures.Retries
	Misspellings  []figures.Misspelling
	Schedules     []figures.Schedules
	Intake        []figures.Intake
	Cache         figures.CacheProblems
	Partitioners  map[string]string // by target in use, the choice of forward.partitioner: auto
	Missing       []missing.Topic   // of the named sources and the targets of pending records

	// Truncated says what was left out to bound the report's size, such as "1200 of 1400 targets".
	Truncated []string
}

// DeadLetters is the state of a process's dead-letter store.
type DeadLetters struct {
	Open   int64  `json:"open"`
	Groups int64  `json:"groups"`           // error groups with open dead letters
	Err    string `json:"error,omitempty"`  // why the dead letters cannot be counted
	Behind string `json:"behind,omitempty"` // which topics the store has not read to their end
}

// Partition is the state of a source partition. The fields mean the same as in scheduler.PartitionStatus.
type Partition struct {
	Topic     string
	Partition int32
	Owner     string // the owner's Member.ID; set only in a View

	Phase, Progress   string
	Pending           int
	Overdue           int
	OverdueFor        time.Duration // how late the oldest overdue record was at the time of the report
	Limited           int
	Bytes             int64
	Committed, LogEnd int64
	AtRisk            int64
	Refused           int
	// Margin is the time until Kafka may delete the oldest pending record. It is valid if MarginKnown.
	Margin         time.Duration
	MarginKnown    bool
	Rebuilding     bool
	RebuildShare   float64
	RebuildRecords int64
	RebuildLeft    time.Duration
	Held           *scheduler.Held

	RecentlyDeleted bool
}

// PartitionOf returns the part of a partition's status that is reported, without the retention margin.
func PartitionOf(st *scheduler.PartitionStatus, now time.Time) Partition {
	p := Partition{
		Topic: st.Topic, Partition: st.Partition, Phase: st.Phase, Progress: st.Progress, RecentlyDeleted: st.RecentlyDeleted,
		Pending: st.Pending, Overdue: st.Overdue, Bytes: st.Bytes, Committed: st.Committed, LogEnd: st.LogEnd, AtRisk: st.AtRisk, Held: st.Held,
		Refused: st.Refused,
	}
	if st.OldestOverdue != 0 {
		p.OverdueFor = max(now.Sub(time.UnixMilli(st.OldestOverdue)), 0)
	}
	for _, n := range st.Limited {
		p.Limited += n
	}
	if st.Rebuilding {
		p.Rebuilding = true
		p.RebuildShare = st.RebuildShare
		p.RebuildRecords = st.RebuildRecords
		p.RebuildLeft = st.RebuildLeft
	}
	return p
}
