package stage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/cluster/inspect"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/kafka"
)

const maxGroups = 200

// newestTries bounds the requests that search a topic backwards for its newest error.
const newestTries = 8

// ErrNotFound means that no delay or retry topic is configured for a requested topic.
var ErrNotFound = errors.New("no delay or retry topic found")

// Read returns the backlog of each topic that belongs to the selected business topics, or to any if
// none is selected. It does not count the pending records of sources.
func Read(ctx context.Context, c *config.Config, selected []string) ([]Stage, error) {
	sources, err := setup.NewSources(c)
	if err != nil {
		return nil, err
	}
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	topics, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	names := inspect.TopicNames(topics)
	stages, err := filter(find(sources, names), selected)
	if err != nil || len(stages) == 0 {
		return nil, err
	}
	v, err := readOffsets(ctx, admin, stages, candidateGroups(ctx, admin, stages))
	if err != nil {
		return nil, err
	}
	for i := range stages {
		v.readRecords(ctx, admin, &stages[i])
	}
	return stages, nil
}

// filter keeps the stages that belong to the same business topic as one of the given topics. With no topics, it keeps all.
func filter(stages []Stage, topics []string) ([]Stage, error) {
	if len(topics) == 0 {
		return stages, nil
	}
	var wanted []string
	for _, name := range topics {
		found := false
		for i := range stages {
			if s := &stages[i]; s.Topic == name || s.Business == name {
				found, wanted = true, append(wanted, s.Business)
			}
		}
		if !found {
			return nil, fmt.Errorf("%w for %q", ErrNotFound, name)
		}
	}
	return slices.DeleteFunc(stages, func(s Stage) bool { return !slices.Contains(wanted, s.Business) }), nil
}

// candidateGroups lists the consumer groups for which lag is reported. Groups with a redelivery
// topic come first. The cluster's other groups follow, until the list has maxGroups entries.
func candidateGroups(ctx context.Context, admin *kafka.Admin, stages []Stage) []string {
	groups := redeliveryGroups(stages)
	others, err := admin.Groups(ctx)
	if err != nil {
		return groups // Ignore the error: a topic with no known consumer group says so in Stage.Unknown.
	}
	for _, g := range others {
		if len(groups) < maxGroups && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

func (v *offsets) readRecords(ctx context.Context, admin *kafka.Admin, s *Stage) {
	bounds, next := v.bounds[s.Topic], v.next[s.Topic]
	var err error
	switch s.Stage {
	case DeadLetters:
		next = map[int32]int64{}
		for p, b := range bounds {
			if b.Start < b.Stable {
				next[p] = b.Start
			}
		}
		s.LastError, err = newestError(ctx, admin, s.Topic, bounds)
	case Retry:
		s.LastError, err = newestError(ctx, admin, s.Topic, bounds)
	}
	if err == nil && len(next) > 0 {
		var first map[int32]delay.Record
		first, err = admin.FirstRecords(ctx, s.Topic, next)
		for _, rec := range first {
			s.ObserveOldest(rec.Timestamp)
		}
	}
	if err != nil && s.Unknown == "" {
		s.Unknown = "its records cannot be read: " + inspect.ErrText(err)
	}
}

// ObserveOldest sets s.Oldest to the time ms (epoch milliseconds), unless s.Oldest is already earlier.
func (s *Stage) ObserveOldest(ms int64) {
	if at := safejson.Time(ms); s.Oldest == nil || at.Before(*s.Oldest) {
		s.Oldest = &at
	}
}

func newestError(ctx context.Context, admin *kafka.Admin, topic string, bounds map[int32]kafka.Bounds) (string, error) {
	var newest delay.Record
	left := map[int32]int64{}
	for p, b := range bounds {
		if b.Start < b.Stable {
			left[p] = b.Stable
		}
	}
	// Search backwards from each partition's end for a failed record. The last offsets may be transaction markers or cancels.
	for range newestTries {
		for p := range left {
			if left[p]--; left[p] < bounds[p].Start {
				delete(left, p)
			}
		}
		if len(left) == 0 {
			break
		}
		records, err := admin.FirstRecords(ctx, topic, left)
		if err != nil {
			return "", err
		}
		for p, rec := range records {
			if kind := delay.EffectOf(&rec).Kind; kind == delay.Cancels || kind == delay.Controls {
				continue
			}
			delete(left, p)
			if rec.Timestamp >= newest.Timestamp {
				newest = rec
			}
		}
	}
	return errorSummary(&newest), nil
}

// errorSummary returns the reason, error class and message from the headers of a retry or dead letter,
// whichever framework wrote them.
func errorSummary(rec *delay.Record) string {
	var e delay.Envelope
	e.Take(rec)
	parts := []string{string(delay.Find(rec.Headers, delay.HeaderDLQReason)), e.Class(), e.Message()}
	if parts[1] == "" {
		parts[1] = string(delay.Find(rec.Headers, delay.HeaderDLQDetail))
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ": ")
}
