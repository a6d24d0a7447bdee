package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
)

// CopyAction is what a copy does to one partition or target.
type CopyAction string

// The actions of a copy.
const (
	ActionCopy     CopyAction = "copy"     // the configured group gets the old group's commit
	ActionSame     CopyAction = "same"     // it has that progress already
	ActionKeep     CopyAction = "keep"     // what it has is newer
	ActionNone     CopyAction = "none"     // the old group has nothing to copy
	ActionConflict CopyAction = "conflict" // a copy could repeat or lose records, so the commit stays
	ActionPause    CopyAction = "pause"
	ActionResume   CopyAction = "resume"
	ActionLimit    CopyAction = "limit" // the old group's last records still count against the target's rate limit
)

// CopiedPartition is what a copy does to one partition of a source or a schedule topic.
type CopiedPartition struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	From      *int64     `json:"from_committed,omitempty"` // the old group's committed offset
	To        *int64     `json:"committed,omitempty"`      // the configured group's, before the copy
	Action    CopyAction `json:"action"`
	Detail    string     `json:"detail,omitempty"`
	Held      bool       `json:"held,omitempty"`     // the old group has records that wait for a decision
	Decision  string     `json:"decision,omitempty"` // the decision on held records that is copied

	topicID        offset.TopicID
	from, to, next connection.Committed // next is the commit to write
	hold           *offset.Hold         // the old group's
	relink         bool                 // the old commit's progress records must be written to the configured topic
}

func newCopiedPartition(t kafkaadmin.TopicInfo, number int32, from, to connection.Committed) CopiedPartition {
	p := CopiedPartition{Topic: t.Name, Partition: number, topicID: t.ID, from: from, to: to, next: from}
	if from.Offset >= 0 {
		p.From = &from.Offset
	}
	if to.Offset >= 0 {
		p.To = &to.Offset
	}
	return p
}

// Name returns the partition as TOPIC/NUMBER.
func (p *CopiedPartition) Name() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

// planCommits decides for each partition of the configured sources and schedule topics.
func (k *copier) planCommits(ctx context.Context) error {
	topics, err := k.admin.Topics(ctx)
	if err != nil {
		return err
	}
	sources := slices.DeleteFunc(slices.Clone(topics), func(t kafkaadmin.TopicInfo) bool { return !k.sources.IsSource(t.Name) })
	if err := inspect.RequireSources(ctx, k.admin, k.to, nil, sources); err != nil {
		return err
	}
	if k.plan.Partitions, err = k.readPartitions(ctx, k.from.Group.ID, k.to.Group.ID, sources); err != nil {
		return err
	}
	schedules := slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return !k.to.IsScheduleTopic(t.Name) })
	if err := inspect.RequireVisible(ctx, k.admin, k.to.Schedules.Topics, inspect.TopicNames(slices.Concat(sources, schedules))); err != nil {
		return fmt.Errorf("cannot look at the schedule topics: %w", err)
	}
	if k.plan.Schedules, err = k.readPartitions(ctx, k.from.ScheduleGroup(), k.to.ScheduleGroup(), schedules); err != nil {
		return err
	}
	if !slices.ContainsFunc(slices.Concat(k.plan.Partitions, k.plan.Schedules), func(p CopiedPartition) bool { return p.From != nil }) {
		return fmt.Errorf("group %s has no commit for a configured source: check its id, the sources, and the ACL Describe on them. Commits expire after offsets.retention.minutes", k.plan.From)
	}
	for i := range k.plan.Partitions {
		if err := k.planSource(ctx, &k.plan.Partitions[i]); err != nil {
			return err
		}
	}
	for i := range k.plan.Schedules {
		planSchedule(&k.plan.Schedules[i])
	}
	return nil
}

func (k *copier) readPartitions(ctx context.Context, fromGroup, toGroup string, topics []kafkaadmin.TopicInfo) ([]CopiedPartition, error) {
	from, to, err := k.readBoth(ctx, fromGroup, toGroup, inspect.TopicNames(topics))
	if err != nil {
		return nil, err
	}
	all := []CopiedPartition{}
	for _, t := range topics {
		for n := range int32(len(from[t.Name])) {
			all = append(all, newCopiedPartition(t, n, from[t.Name][n], to[t.Name][n]))
		}
	}
	return all, nil
}

// sourceCommit is one group's commit for a source partition.
type sourceCommit struct {
	connection.Committed

	set      *offset.Set // nil unless a scheduler wrote the commit for this log
	linked   bool        // it links to progress records
	gone     bool        // those are lost
	mirrored bool        // a scheduler wrote it for another log
	err      error       // why the metadata is unusable
}

// absent reports whether the commit says that no record was processed.
func (c *sourceCommit) absent() bool { return c.Offset < 0 || c.Metadata == offset.Candidate }

func readSourceCommit(ctx context.Context, commit connection.Committed, id offset.TopicID, log offset.ProgressReader) (*sourceCommit, error) {
	c := &sourceCommit{Committed: commit}
	_, c.mirrored = offset.Copied(commit.Metadata, id, commit.Offset)
	if c.absent() || c.mirrored {
		return c, nil
	}
	c.set, c.err = offset.Decode(commit.Metadata, id, commit.Offset)
	if c.set == nil {
		return c, nil
	}
	c.linked = c.set.NeedsLoad()
	switch loaded, err := c.set.Load(ctx, log); {
	case errors.Is(err, offset.ErrProgressGone):
		c.gone = true
	case err != nil:
		return nil, err
	default:
		c.set = loaded
	}
	return c, nil
}

func (k *copier) planSource(ctx context.Context, p *CopiedPartition) error {
	from, err := readSourceCommit(ctx, p.from, p.topicID, k.fromLog)
	if err != nil {
		return fmt.Errorf("read the progress of %s in group %s: %w", p.Name(), k.plan.From, err)
	}
	to, err := readSourceCommit(ctx, p.to, p.topicID, k.toLog)
	if err != nil {
		return fmt.Errorf("read the progress of %s in group %s: %w", p.Name(), k.plan.To, err)
	}
	p.Action, p.Detail = sourceAction(from, to, func() offset.Order { return k.order(ctx, p, from.set, to.set) })
	if from.set != nil && from.set.Hold != nil {
		p.hold = from.set.Hold
		p.Held = !p.hold.Decided
	}
	if p.Action != ActionCopy {
		return nil
	}
	p.relink = from.linked && !from.gone
	switch {
	case from.mirrored:
		p.Detail = "the commit was written for another topic id, so the overdue records will be held"
	case from.gone:
		p.Detail = "the old group's progress records are gone, so the overdue records may be held"
	case from.set != nil && k.dependsOnOtherSettings(p.Topic, from.set):
		k.plan.warnf("%s did without the progress topic, and had other sources or settings: run scheduler check before you start %s", k.plan.From, k.plan.To)
	}
	return nil
}

// dependsOnOtherSettings reports whether a commit describes records by due time, under other settings than the configured ones.
func (k *copier) dependsOnOtherSettings(topic string, s *offset.Set) bool {
	return !s.IsExact() && s.Reached() > s.Offset && s.Fingerprint != k.sources.Of(topic).Fingerprint
}

// sourceAction decides between the old group's commit for a source partition and the configured group's. It calls compare only if
// both are usable.
func sourceAction(from, to *sourceCommit, compare func() offset.Order) (CopyAction, string) {
	switch {
	case from.Offset < 0:
		return ActionNone, ""
	case errors.Is(from.err, offset.ErrVersion), errors.Is(to.err, offset.ErrVersion):
		return ActionConflict, "a later release wrote a commit: use that release's command"
	case from.err != nil:
		// The old group may still find out from its progress topic what the commit no longer says. The new one could not.
		return ActionConflict, "the old group's commit was set by hand or is damaged: start and stop the old group, and copy again"
	case to.Offset < 0:
		return ActionCopy, ""
	case from.Committed == to.Committed && (from.gone || !from.linked):
		return ActionSame, ""
	case from.absent():
		return ActionNone, ""
	case to.absent():
		return ActionCopy, ""
	case to.set == nil:
		return ActionConflict, "the configured group's commit was set by hand, a mirror or another program: delete it (kafka-consumer-groups.sh --delete-offsets), and copy again"
	case from.set == nil:
		return ActionKeep, "the old group's commit was written for another topic id"
	}
	return progressAction(from, to, compare())
}

// progressAction decides between two usable commits.
func progressAction(from, to *sourceCommit, order offset.Order) (CopyAction, string) {
	// A commit that seems older but has the later leader epoch may follow a truncation, after which offsets are reused.
	if from.Epoch.Known() && to.Epoch.Known() {
		fromLater := from.Epoch.Number() > to.Epoch.Number()
		toLater := to.Epoch.Number() > from.Epoch.Number()
		if order == offset.Ahead && toLater || order == offset.Behind && fromLater {
			order = offset.Diverged
		}
	}
	addsHold := from.set.Hold != nil && !from.set.Hold.Decided && to.set.Hold == nil
	repairs := to.gone && !from.gone
	switch {
	case order == offset.Ahead, order == offset.Same && (addsHold || repairs):
		return ActionCopy, "replaces an older commit"
	case order == offset.Same:
		return ActionSame, ""
	case order == offset.Behind:
		return ActionKeep, "the configured group is further"
	}
	return ActionConflict, "each group may have sent records that the other has not, and a start can repeat them: " +
		"start one with its targets paused, compare its overdue records (scheduler pending list) with the targets, and cancel those that have arrived"
}

// planSchedule decides between the two groups' commits for a partition of a schedule topic. A commit of the configured group
// that is not usable counts as none, as it does for the runner.
func planSchedule(p *CopiedPartition) {
	from, fromErr := spec.ReadProgress(p.from.Metadata, p.topicID.String())
	to, toErr := spec.ReadProgress(p.to.Metadata, p.topicID.String())
	switch {
	case fromErr != nil || toErr != nil:
		p.Action = ActionConflict
		p.Detail = "a later release wrote a commit: use that release's command"
	case p.from.Offset < 0:
		p.Action = ActionNone
	case p.from == p.to:
		p.Action = ActionSame
	case p.to.Offset < 0:
		p.Action = ActionCopy
	case from == nil:
		p.Action = ActionKeep
		p.Detail = "the old group's commit was set by hand, or written for another topic id"
	case to == nil || from.Compare(to) > 0:
		p.Action = ActionCopy
		p.Detail = "replaces an older commit"
	default:
		p.Action = ActionKeep
		p.Detail = "the configured group is further"
	}
}
