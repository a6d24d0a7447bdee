package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
)

// ErrUnrecorded means that Accept has stored the decision, but not who made it.
var ErrUnrecorded = errors.New("the decision is stored, but not who made it")

// Choice is an operator's decision on which held records to send and which to drop. Records are held when they may
// have been delivered before.
type Choice struct {
	// Since is a due time in epoch ms. Held records due before it are dropped, and the rest are sent. The value
	// offset.Everything drops all held records that are already due.
	Since      int64
	Now        time.Time
	By, Reason string // the operator's name and reason; neither is stored if By is empty
}

// Decision is the latest stored decision about a partition's held records. Kafka keeps it for offsets.retention.minutes.
type Decision struct {
	Topic     string `json:"-"`
	Partition int32  `json:"-"`
	Below     int64  `json:"below"`  // the offset after the last record that the decision covers
	Choice    string `json:"choice"` // the decision as text, such as "send all"
	// By says who made the decision. It is nil if no name was stored, or if the group that stores the names cannot be read.
	By *audit.Entry `json:"operator,omitempty"`

	stored offset.Decision
}

// Holds lists the partitions whose records wait for an operator to send or drop them, and the decisions that are
// already stored.
type Holds struct {
	Held      []HeldPartition
	Decisions []Decision // newest first
}

// ReadHolds returns the partitions with held records and the stored decisions, for the given topics or, if topics
// is empty, all sources.
func ReadHolds(ctx context.Context, c *config.Config, topics []string) (*Holds, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	h := &Holds{}
	found, err := inspect.AllSourceTopics(ctx, admin, c, topics)
	if err != nil || len(found) == 0 {
		return h, err
	}
	if h.Held, err = readHeld(ctx, admin, c, topics); err != nil {
		return nil, err
	}
	h.Held = slices.DeleteFunc(h.Held, func(p HeldPartition) bool { return p.Decided })
	if h.Decisions, err = readDecisions(ctx, admin, c, inspect.TopicNames(found)); err != nil {
		return nil, err
	}
	return h, nil
}

func readDecisions(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, topics []string) (all []Decision, err error) {
	decided, err := admin.LastCommitted(ctx, setup.DecisionGroup(c), topics...)
	if err != nil {
		return nil, err
	}
	for topic, partitions := range decided {
		for p, commit := range partitions {
			if d, err := offset.ParseDecision(commit.Metadata); err == nil {
				all = append(all, Decision{Topic: topic, Partition: p, Below: d.Below, Choice: inWords(d), stored: d})
			}
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	authors, _ := admin.LastCommitted(ctx, setup.DecisionAuthorGroup(c), topics...) // Ignore the error: return the decisions without their authors.
	for i, d := range all {
		if text, same := strings.CutSuffix(authors[d.Topic][d.Partition].Metadata, " "+d.stored.String()); same {
			if by, ok := audit.Parse([]byte(text)); ok {
				all[i].By = &by
			}
		}
	}
	slices.SortFunc(all, func(a, b Decision) int {
		return cmp.Or(b.at().Compare(a.at()), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

func (d Decision) at() time.Time { return cmp.Or(d.By, &audit.Entry{}).At }

func inWords(d offset.Decision) string {
	switch {
	case d.Since <= 0:
		return "send all"
	case d.Since == offset.Everything, d.Due > 0 && d.Since > d.Due:
		return "drop all"
	}
	return "send those due since " + safejson.Time(d.Since).UTC().Format(time.RFC3339) + ", drop the rest"
}

// Waits reports whether the decision d is stored, but the partition's scheduler has not applied it yet.
func (h *Holds) Waits(d Decision) bool {
	return slices.ContainsFunc(h.Held, func(p HeldPartition) bool {
		return p.same(HeldPartition{Topic: d.Topic, Partition: d.Partition, Below: d.Below, due: d.stored.Due})
	})
}

// Version returns a hash for detecting changes since a preview. The hash changes if any partition's range of held records
// changes, or if a decision about such a range is stored.
func (h *Holds) Version() string {
	sum := sha256.New()
	for _, p := range h.Held {
		fmt.Fprintln(sum, p.Topic, p.Partition, p.From, p.Below, p.due)
	}
	for _, d := range h.Decisions {
		if h.Waits(d) {
			fmt.Fprintln(sum, d.Topic, d.Partition, d.stored, d.at().UnixMilli())
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:16])
}
