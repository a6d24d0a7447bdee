package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// OffsetsOptions select the topics that Offsets reports, and how much of them it reads.
type OffsetsOptions struct {
	Topics []string // empty means all existing sources
	// Read limits how many records of each partition are read to count the pending ones. 0 reads none.
	Read int64
	// Progress is called periodically with the number of records read. It must not block for long.
	Progress func(read int64)
}

// PartitionOffsets is one partition's commit, decoded.
type PartitionOffsets struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed,omitempty"` // every record below it is complete
	LogStart  int64  `json:"log_start"`
	LogEnd    int64  `json:"log_end"`
	Lag       int64  `json:"lag"`     // what a Kafka UI shows: log end - committed
	Problem   string `json:"problem"` // why it is unknown which records above the commit are complete

	// Progress says how the commit describes the completed records above its offset: by their offsets ("exact"), by
	// due time ("predicted"), or not at all ("plain"). It is empty without a usable commit. Lanes and the exception
	// counts are set only for "predicted".
	Progress        string `json:"progress,omitempty"`
	ProgressRecords int    `json:"progress_records"` // progress topic records that the commit refers to
	// RollbackHolds is true if, without the records in the progress topic, this partition's overdue records would wait for an
	// operator's decision instead of being sent.
	RollbackHolds bool `json:"rollback_holds"`

	MetadataCharacters int        `json:"metadata_characters"`
	MetadataVersion    int        `json:"metadata_version,omitempty"` // the commit metadata format: 1 for ds1, 2 for ds2
	Known              int64      `json:"known_below"`                // the commit describes only the offsets below this one
	Horizon            *time.Time `json:"horizon,omitempty"`
	HorizonOffset      int64      `json:"horizon_offset,omitempty"`
	Lanes              []LaneMark `json:"lanes,omitempty"`
	PendingExceptions  int64      `json:"pending_exceptions"`
	DoneExceptions     int64      `json:"done_exceptions"`
	Skippable          int64      `json:"skippable,omitempty"` // offsets above the commit that a restart need not read
	Encoding           string     `json:"encoding,omitempty"`  // how the commit encodes the offsets that it lists as pending or done
	// The scheduler copies old pending records forward (carry), and accepts or rejects each copy when it reads it. CopiesJudged is
	// the offset after the last copy that it has decided on. CopiesRejected counts the rejected copies above the committed offset;
	// they are never sent and do not replace their originals.
	CopiesJudged   int64 `json:"copies_judged_below,omitempty"`
	CopiesRejected int64 `json:"copies_rejected,omitempty"`

	Held *HeldPartition `json:"held,omitempty"` // the records that wait for an operator's decision
	// Decision is the latest decision about held records, if one is stored and can be read.
	Decision *Decision `json:"decision,omitempty"`

	Counted *Counted `json:"counted,omitempty"` // nil if the partition was not read

	unread error // why the pending records could not be counted
}

// LaneMark describes a target whose deliveries lag behind those of the partition's other targets. Horizon is the due time up
// to which its records were sent.
type LaneMark struct {
	Lane    string    `json:"lane"`             // the hash that identifies the target in the commit
	Target  string    `json:"target,omitempty"` // empty unless a record for this target was read
	Horizon time.Time `json:"horizon"`
	id      uint64
}

// Counted is the result of reading a partition to count its pending records.
type Counted struct {
	Read    int64      `json:"read"`    // offsets read, starting at the committed one
	Pending int64      `json:"pending"` // offsets read that are pending
	Done    int64      `json:"done"`    // offsets read that are complete or have no record
	All     bool       `json:"all"`     // the partition was read to its end
	NextDue *time.Time `json:"next_due,omitempty"`
	LastDue *time.Time `json:"last_due,omitempty"`

	since int64 // when the oldest pending record was written or first failed, in epoch ms; 0 if none
}

// Estimate returns the number of pending records in the partition, or known == false if there is no basis for one. The
// number is exact if every record was read, or if the commit lists the completed offsets up to the log end.
func (p *PartitionOffsets) Estimate() (n int64, exact, known bool) {
	c := p.Counted
	switch {
	case p.Lag == 0:
		return 0, true, true
	case c != nil && c.Read > 0 && c.All:
		return c.Pending, true, true
	case p.Progress == pending.Exact && p.Skippable > 0 && p.Known <= p.LogEnd:
		return p.Lag - p.Skippable, p.Known == p.LogEnd, true
	case c == nil || c.Read == 0:
		return 0, false, false
	}
	// Assume that the same fraction is pending among the unread records as among those read. Leave the first record read out of
	// that fraction, because the record at the committed offset is always pending.
	rest := float64(max(c.Pending-1, 0)) / float64(max(c.Read-1, 1))
	return c.Pending + int64(rest*float64(p.Lag-c.Read)), false, true
}

// Offsets returns the group's decoded commit for each source partition.
func Offsets(ctx context.Context, c *config.Config, o OffsetsOptions) ([]PartitionOffsets, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	topics, err := inspect.AllSourceTopics(ctx, admin, c, o.Topics)
	if err != nil {
		return nil, err
	}
	sources, err := setup.NewSources(c)
	if err != nil {
		return nil, err
	}
	committed, err := admin.LastCommitted(ctx, c.Group.ID, inspect.TopicNames(topics)...)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(topics, func(a, b kafkaadmin.TopicInfo) int { return cmp.Compare(a.Name, b.Name) })
	var partitions []*pending.Partition
	logs, err := inspect.Bounds(ctx, admin, inspect.TopicNames(topics))
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		bounds := logs[t.Name]
		for _, n := range slices.Sorted(maps.Keys(bounds)) {
			partitions = append(partitions, pending.NewPartition(sources.Of(t.Name), t, n, bounds[n], committed[t.Name][n], wall.Now()))
		}
	}
	pending.NewLoader(c, admin, nil).Load(ctx, partitions)
	var all []PartitionOffsets
	for _, p := range partitions {
		all = append(all, describePartition(p))
	}
	decisions, _ := readDecisions(ctx, admin, c, inspect.TopicNames(topics)) // Ignore the error: the ACLs may not allow reading the group that stores operators' decisions.
	for i := range all {
		if k := slices.IndexFunc(decisions, func(d Decision) bool { return d.Topic == all[i].Topic && d.Partition == all[i].Partition }); k >= 0 {
			all[i].Decision = &decisions[k]
		}
	}
	if o.Read > 0 {
		err = countAll(ctx, c, partitions, all, o)
	}
	return all, err
}

func describePartition(from *pending.Partition) PartitionOffsets {
	p := decodeCommit(from.Origin())
	if err := from.Unreadable(); err != nil {
		p.Problem = "it is unknown which records were sent: " + err.Error()
		p.unread = err
	} else if p.Progress == pending.Exact {
		p.Skippable = from.Skippable()
	}
	return p
}

func decodeCommit(t kafkaadmin.TopicInfo, partition int32, b kafkaadmin.Bounds, commit connection.Committed) PartitionOffsets {
	p := PartitionOffsets{Topic: t.Name, Partition: partition, LogStart: b.Start, LogEnd: b.End, Lag: b.End - b.Start}
	if commit.Metadata == offset.Candidate {
		p.Known = max(b.Start, commit.Offset)
		p.Lag = max(0, b.End-p.Known)
		if p.Lag > 0 { // an empty partition has no problem to report
			p.Problem = "not scheduled yet: only a pattern matches the topic, and no record had scheduling headers at the last commit; list the topic by name in sources to schedule it"
		}
		return p
	}
	if commit.Offset < 0 {
		p.Problem = "no commit: this group has not read the partition yet"
		p.Known = b.Start
		return p
	}
	p.Committed = &commit.Offset
	p.Known = commit.Offset
	p.Lag = max(0, b.End-max(commit.Offset, b.Start))
	p.MetadataCharacters = len(commit.Metadata)
	if from, copied := offset.Copied(commit.Metadata, t.ID, commit.Offset); copied {
		p.Known = max(from, b.Start)
		p.Problem = fmt.Sprintf("the commit was copied by a mirror, or its topic was recreated: reading starts at offset %d, and overdue records will be held", p.Known)
		return p
	}
	if info, err := offset.Inspect(commit.Metadata); err == nil {
		p.describe(info)
	}
	if _, err := offset.Decode(commit.Metadata, t.ID, commit.Offset); err != nil {
		p.Problem = inspect.MetadataProblem(err)
		p.Progress = ""
		p.ProgressRecords = 0
		p.RollbackHolds = false
	}
	return p
}

// observeHorizon sets p.Horizon to the due time in k, unless k is nil or p.Horizon is already as late.
func (p *PartitionOffsets) observeHorizon(k *offset.Key) {
	if k == nil || k.Due <= 0 {
		return
	}
	if h := safejson.Time(k.Due); p.Horizon == nil || h.After(*p.Horizon) {
		p.Horizon = &h
		p.HorizonOffset = k.Offset
	}
}

func (p *PartitionOffsets) describe(info offset.Info) {
	p.MetadataVersion = info.Version
	p.Known = max(p.Known, info.Reached)
	p.Progress = pending.KindOf(&info)
	p.CopiesJudged = info.Judged
	p.CopiesRejected = info.RejectedCopies
	if h := info.Hold; h != nil {
		held := newHeldPartition(p.Topic, p.Partition, h)
		p.Held = &held
	}
	if x := info.Progress; x != nil { // The commit lists exact offsets. Ignore its due-time summary, which is only the fallback.
		p.ProgressRecords = x.Records
		p.RollbackHolds = x.RollbackHolds
		p.observeHorizon(x.Horizon)
		return
	}
	p.Skippable = info.Skippable
	for _, s := range info.Segments {
		p.PendingExceptions += s.Pending
		p.DoneExceptions += s.Done
		if s.Kinds != "" {
			if p.Encoding != "" {
				p.Encoding += ", "
			}
			p.Encoding += s.Kinds
		}
		p.observeHorizon(s.Horizon)
		for _, l := range s.Lanes {
			if l.Lane == offset.HeldLane { // p.Held already reports these records
				continue
			}
			p.Lanes = append(p.Lanes, LaneMark{Lane: fmt.Sprintf("%016x", l.Lane), Horizon: safejson.Time(l.Horizon.Due), id: l.Lane})
		}
	}
}
