package deadletter

import (
	"context"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
)

// Extent is the offset range [From, Below) of a partition.
type Extent struct {
	Log         Log
	From, Below int64
}

// Chart lists topics and their offset ranges.
type Chart interface {
	// Topics returns the names of all visible topics.
	Topics(ctx context.Context) ([]string, error)
	// Extents returns every partition of the topics, from the first timestamp at or after since (zero:
	// from the start) to the current end. A missing topic gives an error that wraps ErrUnknown.
	Extents(ctx context.Context, topics []string, since time.Time) ([]Extent, error)
}

const (
	// scanMargin allows for clock skew between dlq-time and the record's timestamp.
	scanMargin = time.Minute
	// maxExtentGap is the distance below which two offsets share an extent.
	maxExtentGap = 1000
)

// extents returns the ranges that may match a filter.
func (s *Scanner) extents(ctx context.Context, f *Filter) ([]Extent, error) {
	if len(f.Positions) > 0 {
		return s.around(ctx, f.Positions)
	}
	topics, err := s.topics(ctx, f.Topics)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	since := f.Since
	if !since.IsZero() {
		since = since.Add(-scanMargin)
	}
	return s.chart.Extents(ctx, topics, since)
}

// topics expands patterns. Plain names are kept, so that Extents reports a missing one.
func (s *Scanner) topics(ctx context.Context, patterns []string) ([]string, error) {
	if len(patterns) == 0 {
		patterns = s.opts.Topics
	}
	all, err := s.chart.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var topics []string
	for _, pattern := range patterns {
		if !strings.ContainsAny(pattern, "*?") {
			topics = append(topics, pattern)
			continue
		}
		for _, name := range all {
			if delay.MatchGlob(pattern, name) {
				topics = append(topics, name)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), nil
}

// around returns small extents that cover positions. A position without an offset is a whole topic.
func (s *Scanner) around(ctx context.Context, positions []delay.Position) ([]Extent, error) {
	var topics []string
	wanted := map[delay.Position][]int64{} // offsets by partition
	for _, p := range positions {
		topics = append(topics, p.Topic)
		partition := delay.Position{Topic: p.Topic, Partition: p.Partition}
		wanted[partition] = append(wanted[partition], p.Offset)
	}
	slices.Sort(topics)
	whole, err := s.chart.Extents(ctx, slices.Compact(topics), time.Time{})
	if err != nil {
		return nil, err
	}
	var extents []Extent
	for _, e := range whole {
		if wanted[delay.Position{Topic: e.Log.Topic, Partition: -1}] != nil {
			extents = append(extents, e)
			continue
		}
		extents = append(extents, e.around(wanted[delay.Position{Topic: e.Log.Topic, Partition: e.Log.Partition}])...)
	}
	return extents, nil
}

// around returns the parts of e that cover offsets.
func (e Extent) around(offsets []int64) []Extent {
	var parts []Extent
	slices.Sort(offsets)
	for _, o := range slices.Compact(offsets) {
		if o < e.From || o >= e.Below {
			continue
		}
		if last := len(parts) - 1; last >= 0 && o-parts[last].Below < maxExtentGap {
			parts[last].Below = o + 1
		} else {
			parts = append(parts, Extent{Log: e.Log, From: o, Below: o + 1})
		}
	}
	return parts
}
