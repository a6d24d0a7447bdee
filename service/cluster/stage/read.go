package stage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/recordview/mask"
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
	names, err := listWithHidden(ctx, admin, c, sources, selected)
	if err != nil {
		return nil, err
	}
	stages, err := filter(find(sources, names), selected)
	if err != nil || len(stages) == 0 {
		return nil, err
	}
	v, err := readOffsets(ctx, admin, stages, candidateGroups(ctx, admin, stages))
	if err != nil {
		return nil, err
	}
	v.readRecords(ctx, admin, stages, mask.New(c.DeadLetters.Mask))
	return stages, nil
}

// listWithHidden returns the visible topics, and the hidden ones that the configuration, the group's members or the caller name.
// It fails if the ACLs leave no source to report on.
func listWithHidden(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, sources *setup.Sources, selected []string) ([]string, error) {
	topics, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	names := inspect.TopicNames(topics)
	group, _ := admin.DescribeGroup(ctx, c.Group.ID) // Counting the pending records reports this error.
	named := slices.Concat(setup.SourceTopics(c), inspect.SubscribedSources(c, group), c.BusinessTopics(), c.Targets.Allow, selected)
	hidden, err := inspect.Hidden(ctx, admin, named, names)
	if err != nil {
		return nil, err
	}
	names = append(names, hidden...)
	if !slices.ContainsFunc(names, sources.IsSource) {
		return names, inspect.RequireSources(ctx, admin, c, nil, nil)
	}
	for _, name := range selected {
		if _, err := filter(find(sources, names), []string{name}); err == nil {
			continue
		}
		layout := c.Layout(name)
		if err := inspect.RequireVisible(ctx, admin, slices.Concat(layout.Delay, layout.Retry), nil); err != nil {
			return nil, fmt.Errorf("cannot look for the delay and retry topics of %q: %w", name, err)
		}
	}
	return names, nil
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
				found = true
				wanted = append(wanted, s.Business)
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
func candidateGroups(ctx context.Context, admin *kafkaadmin.Admin, stages []Stage) []string {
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

// readRecords adds the time of each stage's oldest waiting record, and its newest error.
func (v *offsets) readRecords(ctx context.Context, admin *kafkaadmin.Admin, stages []Stage, mask *mask.Mask) {
	next := maps.Clone(v.next)
	failures := map[string]map[int32]kafkaadmin.Bounds{}
	retries := map[string]bool{}
	for i := range stages {
		s := &stages[i]
		if s.Stage == DeadLetters || s.Stage == Retry {
			failures[s.Topic] = v.bounds[s.Topic]
			retries[s.Topic] = s.Stage == Retry
		}
		if s.Stage == DeadLetters {
			next[s.Topic] = nonEmpty(v.bounds[s.Topic], func(b kafkaadmin.Bounds) int64 { return b.Start })
		}
	}
	maps.DeleteFunc(next, func(_ string, offsets map[int32]int64) bool { return len(offsets) == 0 })
	oldest := map[string][]int64{}
	why := admin.EachFirstRecord(ctx, next, func(rec delay.Record) { oldest[rec.Topic] = append(oldest[rec.Topic], rec.Timestamp) })
	newest := newestErrors(ctx, admin, failures, retries, why, mask)
	for i := range stages {
		s := &stages[i]
		s.LastError = newest[s.Topic].summary
		for _, ms := range oldest[s.Topic] {
			s.ObserveOldest(ms)
		}
		if why[s.Topic] != nil && s.Unknown == "" {
			s.Unknown = "its records cannot be read: " + inspect.ErrText(why[s.Topic])
		}
	}
}

// nonEmpty returns an offset of each partition that has records.
func nonEmpty(bounds map[int32]kafkaadmin.Bounds, offset func(kafkaadmin.Bounds) int64) map[int32]int64 {
	offsets := map[int32]int64{}
	for p, b := range bounds {
		if b.Start < b.Stable {
			offsets[p] = offset(b)
		}
	}
	return offsets
}

// ObserveOldest sets s.Oldest to the time ms (epoch milliseconds), unless s.Oldest is already earlier.
func (s *Stage) ObserveOldest(ms int64) {
	if at := safejson.Time(ms); s.Oldest == nil || at.Before(*s.Oldest) {
		s.Oldest = &at
	}
}

type stampedError struct {
	summary   string
	timestamp int64
}

// newestErrors searches backwards from each partition's end for a failed record, because the last offsets may be transaction
// markers, cancels or, in the topics of retries, snoozes. It adds the errors of reading to why.
func newestErrors(ctx context.Context, admin *kafkaadmin.Admin, bounds map[string]map[int32]kafkaadmin.Bounds, retries map[string]bool, why map[string]error, mask *mask.Mask) map[string]stampedError {
	newest := map[string]stampedError{}
	left := map[string]map[int32]int64{}
	for topic, partitions := range bounds {
		left[topic] = nonEmpty(partitions, func(b kafkaadmin.Bounds) int64 { return b.Stable })
	}
	for range newestTries {
		for topic, offsets := range left {
			for p := range offsets {
				offsets[p]--
			}
			maps.DeleteFunc(offsets, func(p int32, at int64) bool { return at < bounds[topic][p].Start })
			if len(offsets) == 0 || why[topic] != nil {
				delete(left, topic)
			}
		}
		maps.Copy(why, admin.EachFirstRecord(ctx, left, func(rec delay.Record) {
			if kind := delay.EffectOf(&rec).Kind; kind == delay.Cancels || kind == delay.Controls {
				return
			}
			if retries[rec.Topic] && delay.Find(rec.Headers, delay.HeaderRetrySnooze) != nil {
				return // A snooze has no error, or an old one.
			}
			delete(left[rec.Topic], rec.Partition)
			if rec.Timestamp >= newest[rec.Topic].timestamp {
				newest[rec.Topic] = stampedError{errorSummary(&rec, mask), rec.Timestamp}
			}
		}))
	}
	return newest
}

// errorSummary returns the reason and the masked error class and message from the headers of a retry or dead letter,
// whichever framework wrote them.
func errorSummary(rec *delay.Record, mask *mask.Mask) string {
	l := mask.Letter(rec)
	parts := []string{string(l.Reason), cmp.Or(l.Class, l.Detail), l.Message}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ": ")
}
