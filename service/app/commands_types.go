package app

import (
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/admin"
)

// This file declares the exported options and results of the commands. Each type has the fields of its namesake in
// service/admin, which documents them.

type (
	// CancelledBy describes the later record that cancelled or replaced a record written by Send.
	CancelledBy admin.CancelledBy
	// Counted says how many offsets of a partition were read, and how many of those are pending or complete.
	Counted admin.Counted
	// DeskOptions select where OpenDesk reads dead letters from.
	DeskOptions admin.DLQOptions
	// GroupLag is how far a consumer group is behind the end of a topic.
	GroupLag admin.GroupLag
	// HealthQuery has the address and credentials for querying a running process.
	HealthQuery admin.HealthQuery
	// HeldPartition is a partition in which the offsets [From, Below) are held for an operator's decision.
	HeldPartition admin.HeldPartition
	// LaneMark is the progress of one lagging target in a partition's commit: its records due up to that time count as complete.
	LaneMark admin.LaneMark
	// MeasureOptions describe a benchmark run and the scheduler that it measures.
	MeasureOptions admin.MeasureOptions
	// OffsetsOptions select the topics that Offsets reports, and how much of them it reads.
	OffsetsOptions admin.OffsetsOptions
	// Refused gives the reason why a record is dead-lettered instead of forwarded.
	Refused admin.Refused
	// Rung is one of a series of retry topics with fixed delays. For the topic orders.retry.30s, the name is "30s" and the delay is
	// 30 seconds.
	Rung admin.Rung
	// SendProgress counts the records that a running Send has written and seen delivered so far.
	SendProgress admin.SendProgress
	// StagesOptions select the business topics that Stages reports.
	StagesOptions admin.StagesOptions
	// Trouble is one reason why the process is degraded.
	Trouble admin.Trouble
)

// AccessOptions select the topics and features for which Access lists ACLs.
type AccessOptions struct {
	Topics   []string
	Groups   []string
	Ladder   []Rung
	Old      bool
	Checks   bool
	Pause    bool
	Operator bool
	Changes  bool
}

// TopicsOptions describe the topics to plan for one business topic.
type TopicsOptions struct {
	Topic       string
	Partitions  int32
	Replication int16
	Groups      []string
	Ladder      []Rung
	MaxDelay    time.Duration
	Pause       bool
}

// Explanation describes what the scheduler would do with a record, and why.
type Explanation struct {
	Topic       string     `json:"topic"`
	Partition   *int32     `json:"partition,omitempty"`
	Offset      *int64     `json:"offset,omitempty"`
	Source      string     `json:"source"`
	Base        *time.Time `json:"base,omitempty"`
	BaseFrom    string     `json:"base_from,omitempty"`
	Due         *time.Time `json:"due,omitempty"`
	DueMS       int64      `json:"due_ms,omitempty"`
	Target      string     `json:"target,omitempty"`
	Attempt     int32      `json:"attempt,omitempty"`
	Hops        int32      `json:"hops,omitempty"`
	DeadLetter  string     `json:"dead_letter_topic"`
	DelayID     string     `json:"delay_id"`
	Refused     *Refused   `json:"refused,omitempty"`
	Notes       []string   `json:"notes,omitempty"`
	Effect      string     `json:"effect,omitempty"`
	Name        string     `json:"name,omitempty"`
	Cancels     []int64    `json:"cancels_offsets,omitempty"`
	Expires     *time.Time `json:"expires,omitempty"`
	ExpiresMS   int64      `json:"expires_ms,omitempty"`
	ExpiresFrom string     `json:"expires_from,omitempty"`
	CopyOf      string     `json:"copy_of,omitempty"`
}

// PartitionOffsets is one partition's commit, decoded.
type PartitionOffsets struct {
	Topic              string         `json:"topic"`
	Partition          int32          `json:"partition"`
	Committed          *int64         `json:"committed,omitempty"`
	LogStart           int64          `json:"log_start"`
	LogEnd             int64          `json:"log_end"`
	Lag                int64          `json:"lag"`
	Problem            string         `json:"problem"`
	Progress           string         `json:"progress,omitempty"`
	ProgressRecords    int            `json:"progress_records"`
	RollbackHolds      bool           `json:"rollback_holds"`
	MetadataCharacters int            `json:"metadata_characters"`
	MetadataVersion    int            `json:"metadata_version,omitempty"`
	Known              int64          `json:"known_below"`
	Horizon            *time.Time     `json:"horizon,omitempty"`
	HorizonOffset      int64          `json:"horizon_offset,omitempty"`
	Lanes              []LaneMark     `json:"lanes,omitempty"`
	PendingExceptions  int64          `json:"pending_exceptions"`
	DoneExceptions     int64          `json:"done_exceptions"`
	Skippable          int64          `json:"skippable,omitempty"`
	Encoding           string         `json:"encoding,omitempty"`
	CopiesJudged       int64          `json:"copies_judged_below,omitempty"`
	CopiesRejected     int64          `json:"copies_rejected,omitempty"`
	Held               *HeldPartition `json:"held,omitempty"`
	Decision           *Decision      `json:"decision,omitempty"`
	Counted            *Counted       `json:"counted,omitempty"`
}

// Decision is the latest stored decision about a partition's held records. By is nil if its author is not known.
type Decision struct {
	Below  int64     `json:"below"`
	Choice string    `json:"choice"`
	By     *Operator `json:"operator,omitempty"`
}

// Operator says who decided about a partition's held records, when and why.
type Operator struct {
	Action string    `json:"action"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"`
}

// Estimate returns the number of pending records in the partition. The number is exact if every record was read, or if the commit
// lists the completed offsets up to the log end. Otherwise it is estimated from the commit or from the records that were read. If
// no number is available, the third result is false.
func (p *PartitionOffsets) Estimate() (n int64, exact, known bool) {
	return (&admin.PartitionOffsets{
		LogEnd: p.LogEnd, Lag: p.Lag, Progress: p.Progress, Known: p.Known, Skippable: p.Skippable, Counted: (*admin.Counted)(p.Counted),
	}).Estimate()
}

// SendOptions describe the records that Send writes to a source.
type SendOptions struct {
	Topic    string
	Record   delay.Outgoing
	Count    int
	Rate     float64
	Wait     bool
	Timeout  time.Duration
	Progress func(SendProgress)
	Warn     func(string)
}

// SendResult sums up the outcomes of all records of a Send.
type SendResult struct {
	Topic        string        `json:"topic"`
	Target       string        `json:"target,omitempty"`
	Written      int           `json:"written"`
	Failed       int           `json:"failed"`
	Arrived      int           `json:"arrived"`
	DeadLettered int           `json:"dead_lettered"`
	Cancelled    int           `json:"cancelled"`
	Missing      int           `json:"missing"`
	Early        int           `json:"early"`
	Duplicates   int           `json:"duplicates"`
	P50          time.Duration `json:"p50_late_ns"`
	P99          time.Duration `json:"p99_late_ns"`
	Max          time.Duration `json:"max_late_ns"`
	Took         time.Duration `json:"took_ns"`
	Records      []Sent        `json:"records,omitempty"`
	Trouble      string        `json:"trouble,omitempty"`
}

// Done reports whether the Send succeeded: no record failed, went missing, or was dead-lettered or cancelled.
func (r SendResult) Done() bool {
	return admin.SendResult{Failed: r.Failed, Missing: r.Missing, DeadLettered: r.DeadLettered, Cancelled: r.Cancelled}.Done()
}

// Sent describes one record that Send wrote, and what became of it.
type Sent struct {
	ID          string       `json:"delay_id"`
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Written     time.Time    `json:"written"`
	Due         time.Time    `json:"due,omitzero"`
	Arrival     *Arrival     `json:"arrival,omitempty"`
	CancelledBy *CancelledBy `json:"cancelled_by,omitempty"`
}

// Arrival is a record's position and time in its target or dead-letter topic.
type Arrival struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	At        time.Time     `json:"at"`
	Late      time.Duration `json:"late_ns"`
	Refused   *Refused      `json:"refused,omitempty"`
}

// Stage describes a business topic or one of its delay, retry, redelivery and dead-letter topics.
type Stage struct {
	Business  string     `json:"business"`
	Stage     string     `json:"stage"`
	Topic     string     `json:"topic"`
	EndOffset *int64     `json:"end_offset,omitempty"`
	Waiting   *int64     `json:"waiting,omitempty"`
	Estimated bool       `json:"estimated,omitempty"`
	Groups    []GroupLag `json:"groups,omitempty"`
	Oldest    *time.Time `json:"oldest,omitempty"`
	LastError string     `json:"last_error,omitempty"`
	Unknown   string     `json:"unknown,omitempty"`
}

// Health is the response of /readyz, and part of /v1/status.
type Health struct {
	Ready         bool      `json:"ready"`
	Why           string    `json:"why,omitempty"`
	DegradedParts int       `json:"degraded_parts,omitempty"`
	Degraded      []Trouble `json:"degraded,omitempty"`
}
