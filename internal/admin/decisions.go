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
	"delay-scheduler/internal/cluster/inspect"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
)

// ErrUnrecorded means that Accept has stored the decision, but not who made it.
var ErrUnrecorded = errors.New("the decision is stored, but not who made it")

// authorGroup returns the consumer group whose commit metadata says who made each decision: an audit entry, a space and the
// decision. The DecisionGroup cannot hold that, because released schedulers ignore a decision that has further text.
func authorGroup(c *config.Config) string { return DecisionGroup(c) + "-by" }

// Choice is what an operator wants done with held records.
type Choice struct {
	// Since is a due time in epoch ms. Records due before it are dropped, and the others are sent. offset.Everything drops all
	// that are due at Now.
	Since      int64
	Now        time.Time
	By, Reason string // nothing is recorded without a name
}

// Decision is the latest stored decision about a partition's held records. Kafka keeps it for offsets.retention.minutes.
type Decision struct {
	Topic     string `json:"-"`
	Partition int32  `json:"-"`
	Below     int64  `json:"below"`  // the offset after the held range
	Choice    string `json:"choice"` // in words
	// By is nil if the decision was stored without a name, or the names cannot be read.
	By *audit.Entry `json:"operator,omitempty"`

	stored offset.Decision
}

// Holds is a list of the holds that wait for a decision, and of the stored decisions.
type Holds struct {
	Held      []HeldPartition
	Decisions []Decision // newest first
}

// ReadHolds returns the holds and decisions of the given topics, or of all sources if topics is empty.
func ReadHolds(ctx context.Context, c *config.Config, topics []string) (*Holds, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	h := &Holds{}
	found, err := inspect.SourceTopics(ctx, admin, c, topics)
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

func readDecisions(ctx context.Context, admin *kafka.Admin, c *config.Config, topics []string) (all []Decision, err error) {
	decided, err := admin.LastCommitted(ctx, DecisionGroup(c), topics...)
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
	authors, _ := admin.LastCommitted(ctx, authorGroup(c), topics...) // Without access to the names, the decisions are still of use.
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

// Waits reports whether the partition's scheduler has yet to apply a decision.
func (h *Holds) Waits(d Decision) bool {
	return slices.ContainsFunc(h.Held, func(p HeldPartition) bool {
		return p.same(HeldPartition{Topic: d.Topic, Partition: d.Partition, Below: d.Below, due: d.stored.Due})
	})
}

// Version returns a text that changes when a hold begins, changes or ends, or a decision about one is stored.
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
