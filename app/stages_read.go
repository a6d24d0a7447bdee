package app

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

// mostGroups bounds how many groups are asked for their offsets.
const mostGroups = 200

// StagesOptions say which stages are shown.
type StagesOptions struct {
	Topics []string // business topics, or any topic of theirs; empty: all
	// Read is how many records of each partition of a source are read to count what is
	// pending. 0: none.
	Read     int64
	Progress func(topic string, read int64)
}

// ErrNoStage says that a topic has no part in delays and retries.
var ErrNoStage = errors.New("no delay or retry topic found")

// Stages says where the records of business topics are, by what the cluster knows: it
// needs no scheduler that runs.
func Stages(ctx context.Context, c *config.Config, o StagesOptions) ([]Stage, error) {
	made, err := newSources(c)
	if err != nil {
		return nil, err
	}
	admin, err := kafka.NewAdmin(clusterOptions(c))
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	topics, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	stages, err := chosen(findStages(made, names), o.Topics)
	if err != nil || len(stages) == 0 {
		return nil, err
	}
	v, err := surveyStages(ctx, admin, stages, readers(ctx, admin, stages))
	if err != nil {
		return nil, err
	}
	for i := range stages {
		v.look(ctx, admin, &stages[i])
	}
	for i := range stages { // last, as it may take all the time that there is
		if s := &stages[i]; s.Stage == stageDelay || s.Stage == stageRetry {
			s.count(ctx, c, o)
		}
	}
	return stages, nil
}

// chosen leaves the stages of the business topics that are named, by any of their topics.
func chosen(stages []Stage, topics []string) ([]Stage, error) {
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
			return nil, fmt.Errorf("%w for %q", ErrNoStage, name)
		}
	}
	return slices.DeleteFunc(stages, func(s Stage) bool { return !slices.Contains(wanted, s.Business) }), nil
}

// readers are the groups that may have committed offsets of the stages: those that the
// stages name, and then the others that we may see.
func readers(ctx context.Context, admin *kafka.Admin, stages []Stage) []string {
	groups := consumers(stages)
	others, err := admin.Groups(ctx)
	if err != nil {
		return groups // the stages of which nothing is known say so
	}
	for _, g := range others {
		if len(groups) < mostGroups && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

// look reads the oldest record that waits in a topic, and the newest one's error.
func (v *survey) look(ctx context.Context, admin *kafka.Admin, s *Stage) {
	bounds, next := v.bounds[s.Topic], v.next[s.Topic]
	var err error
	switch s.Stage {
	case stageDeadLetters:
		next = map[int32]int64{}
		for p, b := range bounds {
			if b.Start < b.Stable {
				next[p] = b.Start
			}
		}
		s.LastError, err = newestError(ctx, admin, s.Topic, bounds)
	case stageRetry:
		s.LastError, err = newestError(ctx, admin, s.Topic, bounds)
	}
	if err == nil && len(next) > 0 {
		var first map[int32]delay.Record
		first, err = admin.FirstRecords(ctx, s.Topic, next)
		for _, rec := range first {
			s.waitsSince(rec.Timestamp)
		}
	}
	if err != nil && s.Unknown == "" {
		s.Unknown = "its records cannot be read: " + reason(err)
	}
}

// waitsSince notes a time in epoch ms if it is the earliest.
func (s *Stage) waitsSince(ms int64) {
	if at := instant(ms); s.Oldest == nil || at.Before(*s.Oldest) {
		s.Oldest = &at
	}
}

// newestError is what the newest record of a topic says of its failure.
func newestError(ctx context.Context, admin *kafka.Admin, topic string, bounds map[int32]kafka.Bounds) (string, error) {
	var newest delay.Record
	left := map[int32]int64{}
	for p, b := range bounds {
		if b.Start < b.Stable {
			left[p] = b.Stable
		}
	}
	// The last offset may be the marker of a transaction, and the record before it.
	for range 2 {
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
			delete(left, p)
			if rec.Timestamp >= newest.Timestamp {
				newest = rec
			}
		}
	}
	return saidError(newest.Headers), nil
}

// saidError is what a record says of its failure, in one line.
func saidError(headers []delay.Header) string {
	var text string
	names := []string{delay.HeaderDLQReason, delay.HeaderLastErrorClass, delay.HeaderLastErrorMsg}
	if delay.Find(headers, delay.HeaderLastErrorClass) == nil {
		names = []string{delay.HeaderDLQReason, delay.HeaderDLQDetail, delay.HeaderLastErrorMsg}
	}
	for _, name := range names {
		if v := delay.Find(headers, name); len(v) > 0 {
			if text != "" {
				text += ": "
			}
			text += string(v)
		}
	}
	return text
}

// count reads a source as a restarted scheduler would, to say what is pending.
func (s *Stage) count(ctx context.Context, c *config.Config, o StagesOptions) {
	all, err := Offsets(ctx, c, OffsetsOptions{Topics: []string{s.Topic}, Read: o.Read, Progress: func(read int64) {
		if o.Progress != nil {
			o.Progress(s.Topic, read)
		}
	}})
	if err != nil {
		s.Unknown = reason(err)
		return
	}
	var waiting int64
	for i := range all {
		n, exact, known := all[i].Estimate()
		if !known {
			s.Unknown = "pending records were not counted"
			return
		}
		waiting += n
		s.Estimated = s.Estimated || !exact
		if counted := all[i].Counted; counted != nil && counted.since != 0 {
			s.waitsSince(counted.since)
		}
	}
	if s.Waiting = &waiting; waiting == 0 {
		s.LastError = "" // of one that is gone
	}
}
