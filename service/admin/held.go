package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// HeldPartition describes a partition with held records: records in the offsets [From, Below) that may have been
// delivered before, and wait for an operator to drop or send them.
type HeldPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	Below     int64  `json:"below"`
	// DueBy limits the hold to records that are due at or before this time. Nil means no such limit.
	DueBy *time.Time `json:"due_by,omitempty"`
	// CopiesOnly is true if all held records are copies that the scheduler made to outlast retention (carry), and were made in
	// another partition or topic, as happens when a topic is mirrored. Such copies are held whatever their due time.
	CopiesOnly bool `json:"copies_only,omitempty"`
	// Decided means that the scheduler has applied an operator's decision about these records, or is applying it.
	Decided bool `json:"decided"`

	due int64
}

// Held returns the partitions with held records in the given topics, or in all sources if topics is empty.
func Held(ctx context.Context, c *config.Config, topics []string) ([]HeldPartition, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	return readHeld(ctx, admin, c, topics)
}

func readHeld(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, topics []string) ([]HeldPartition, error) {
	found, err := inspect.AllSourceTopics(ctx, admin, c, topics)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	committed, err := admin.LastCommitted(ctx, c.Group.ID, inspect.TopicNames(found)...)
	if err != nil {
		return nil, err
	}
	var all []HeldPartition
	for _, t := range found {
		for p, commit := range committed[t.Name] {
			set, err := offset.Decode(commit.Metadata, t.ID, commit.Offset)
			if err == nil && set.Hold != nil {
				all = append(all, newHeldPartition(t.Name, p, set.Hold))
			}
		}
	}
	slices.SortFunc(all, func(a, b HeldPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

func newHeldPartition(topic string, partition int32, h *offset.Hold) HeldPartition {
	held := HeldPartition{Topic: topic, Partition: partition, From: h.From, Below: h.Below, CopiesOnly: h.Due == 0, Decided: h.Decided, due: h.Due}
	if !pending.HoldsAnyDue(h, wall.Now()) {
		by := safejson.Time(h.Due)
		held.DueBy = &by
	}
	return held
}

// Accept stores an operator's decision about held records. Each partition's scheduler applies it within seconds, or at its
// next start. If the error wraps ErrUnrecorded, the decision is stored all the same.
func Accept(ctx context.Context, c *config.Config, held []HeldPartition, choice Choice) error {
	admin, err := setup.Admin(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	commit := func(group string, metadata func(decision string) string) error {
		commits := map[string]map[int32]connection.Committed{}
		for _, h := range held {
			if commits[h.Topic] == nil {
				commits[h.Topic] = map[int32]connection.Committed{}
			}
			d := offset.Decision{Below: h.Below, Due: h.due, Since: h.DropBefore(choice)}
			commits[h.Topic][h.Partition] = connection.Committed{Offset: h.Below, Metadata: metadata(d.String())}
		}
		return admin.Commit(ctx, group, commits)
	}
	if err := commit(setup.DecisionGroup(c), func(decision string) string { return decision }); err != nil || choice.By == "" {
		return err
	}
	author := audit.Entry{Action: "accept", By: choice.By, Reason: choice.Reason, At: wall.Now()}
	if err := commit(setup.DecisionAuthorGroup(c), func(decision string) string { return authorMetadata(author, decision, c.Commit.MetadataLimit) }); err != nil {
		return fmt.Errorf("%w: %w", ErrUnrecorded, err)
	}
	return nil
}

// authorMetadata returns the commit metadata that says who made a decision. To fit it into limit bytes, it shortens the reason
// and then the name.
func authorMetadata(author audit.Entry, decision string, limit int) string {
	const ellipsis = "…"
	for {
		metadata := string(author.Encode()) + " " + decision
		text := &author.Reason
		if *text == "" || *text == ellipsis {
			text = &author.By
		}
		if len(metadata) <= limit || *text == ellipsis {
			return metadata
		}
		kept := strings.TrimSuffix(*text, ellipsis)
		_, last := utf8.DecodeLastRuneInString(kept)
		*text = strings.ToValidUTF8(kept[:min(len(kept)-last, audit.MaxText-len(ellipsis))], "") + ellipsis
	}
}

// DropBefore converts the operator's choice to a due time in epoch ms. The partition's held records that are due
// before it are dropped.
func (h HeldPartition) DropBefore(c Choice) int64 { return h.dropBefore(c.Since, c.Now) }

// dropBefore returns the due time before which held records are dropped. That is normally asked, the operator's choice. If the
// operator chose to drop all, records that are not due yet are still kept, unless the partition holds records of every due time.
func (h HeldPartition) dropBefore(asked int64, now time.Time) int64 {
	switch {
	case asked != offset.Everything || h.due == offset.Everything:
		return asked
	case h.CopiesOnly, h.DueBy == nil:
		return now.UnixMilli()
	}
	return h.due + 1
}

const acceptInterval = time.Second

// AwaitAccepted waits until the schedulers have applied an operator's decision (see Accept) to the given partitions. After each
// poll, it calls progress with the number of partitions that remain. If ctx ends first, it returns those partitions.
func AwaitAccepted(ctx context.Context, c *config.Config, held []HeldPartition, progress func(left int)) ([]HeldPartition, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return held, err
	}
	defer admin.Close()
	for left := held; ; {
		now, err := readHeld(ctx, admin, c, topicsOf(held))
		switch {
		case ctx.Err() != nil:
			return left, nil
		case err != nil:
			return left, err
		}
		left = slices.DeleteFunc(slices.Clone(held), func(h HeldPartition) bool {
			return !slices.ContainsFunc(now, func(n HeldPartition) bool { return h.same(n) && !n.Decided })
		})
		progress(len(left))
		if len(left) == 0 {
			return left, nil
		}
		wait.Sleep(ctx, acceptInterval)
	}
}

func (h HeldPartition) same(o HeldPartition) bool {
	return h.Topic == o.Topic && h.Partition == o.Partition && h.Below == o.Below && h.due == o.due
}

func topicsOf(held []HeldPartition) []string {
	var names []string
	for _, h := range held {
		names = append(names, h.Topic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Leave removes a static member from the group, so that its partitions are reassigned at once instead of
// after group.session_timeout.
func Leave(ctx context.Context, c *config.Config, instance string) error {
	admin, err := setup.Admin(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	err = admin.RemoveInstance(ctx, c.Group.ID, instance)
	// Also remove the member from the consumer group of the schedule topics. Try that even if c has no schedules, because the
	// command may have been run without the scheduler's configuration file.
	other := admin.RemoveInstance(ctx, c.ScheduleGroup(), instance)
	if c.UsesSchedules() && !errors.Is(other, kafkaadmin.ErrNoInstance) {
		err = errors.Join(err, other)
	}
	return err
}
