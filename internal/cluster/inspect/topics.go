package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
	"delay-scheduler/preflight"
)

// topics describes the source topics, their dead-letter topics, and the target topics that the configuration lists by name.
func (g *gatherer) topics(ctx context.Context, all []kafka.TopicInfo) (err error) {
	var sources, deadLetters []string
	of := map[string][]string{}
	for _, t := range all {
		if !g.sources.IsSource(t.Name) {
			continue
		}
		sources = append(sources, t.Name)
		d := g.sources.Of(t.Name).Rules.DeadLetter(t.Name)
		if len(of[d]) == 0 {
			deadLetters = append(deadLetters, d)
		}
		of[d] = append(of[d], t.Name)
	}
	targets := g.namedTargets(sources)
	names := slices.Concat(sources, deadLetters, targets)
	slices.Sort(names)
	names = slices.Compact(names)
	if g.states, err = g.admin.DescribeTopics(ctx, names...); err != nil {
		return err
	}
	g.facts.Topics = map[string]bool{}
	for _, t := range all {
		g.facts.Topics[t.Name] = true
	}
	settings, why := ExistingConfigs(ctx, g.admin, g.states)
	topic := func(name string) preflight.Topic { return topicOf(name, g.states[name], settings[name], why[name]) }
	for _, name := range sources {
		g.facts.Sources = append(g.facts.Sources, g.source(ctx, topic(name)))
	}
	for _, name := range deadLetters {
		g.facts.DeadLetters = append(g.facts.DeadLetters, preflight.DeadLetter{Topic: topic(name), Sources: of[name], Matched: g.matches(name)})
	}
	for _, name := range targets {
		g.facts.Targets = append(g.facts.Targets, topic(name))
	}
	return nil
}

// namedTargets returns the configured business topics, and the allowed targets that are neither
// patterns nor sources.
func (g *gatherer) namedTargets(sources []string) []string {
	names := slices.Clone(g.facts.Settings.Business)
	for _, name := range g.facts.Settings.Allow {
		if delay.ValidTopic(name) && !slices.Contains(sources, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func topicOf(name string, state kafka.TopicState, configs map[string]string, why string) preflight.Topic {
	t := preflight.Topic{Name: name, Configs: configs, ConfigsErr: why, Rights: rights(state.Operations, nil)}
	if errors.Is(state.Err, kafka.ErrUnknownTopic) {
		t.Missing = true
	} else {
		t.Err = ErrText(state.Err)
	}
	for _, p := range state.Partitions {
		t.Partitions = append(t.Partitions, preflight.Partition{ID: p.ID, Leader: p.Leader >= 0, Replicas: p.Replicas, InSync: p.InSync})
	}
	return t
}

// matches returns the source pattern that also matches a dead-letter topic, or "" if none does.
func (g *gatherer) matches(name string) string {
	for _, p := range g.facts.Patterns {
		if delay.MatchGlob(p.Pattern, name) {
			return fmt.Sprintf("%s (%s)", p.Path, p.Pattern)
		}
	}
	return ""
}

func (g *gatherer) source(ctx context.Context, t preflight.Topic) preflight.Source {
	src, _ := g.config.SourceFor(t.Name)
	s := preflight.Source{Topic: t, MaxDelay: src.MaxDelay, DeadLetter: g.sources.Of(t.Name).Rules.DeadLetter(t.Name)}
	s.Path = SourcePath(g.config, src)
	s.NoID = t.Err == "" && !t.Missing && g.states[t.Name].ID == offset.TopicID{}
	if t.Err != "" || slices.ContainsFunc(t.Partitions, func(p preflight.Partition) bool { return !p.Leader }) {
		s.PendingErr = "a partition cannot be read"
		return s
	}
	if err := g.progress(ctx, &s); err != nil {
		s.PendingErr = ErrText(err)
	}
	return s
}

// progress adds to s the source's committed offsets and its oldest and newest pending records.
func (g *gatherer) progress(ctx context.Context, s *preflight.Source) error {
	committed, err := g.admin.LastCommitted(ctx, g.config.Group.ID, s.Name)
	if err != nil {
		return err
	}
	bounds, err := g.admin.Bounds(ctx, s.Name)
	if err != nil {
		return err
	}
	id := g.states[s.Name].ID
	oldest, newest := map[int32]int64{}, map[int32]int64{}
	for p, b := range bounds {
		if g.full {
			g.keepCommit(s.Name, p, committed[s.Name][p], b)
		}
		if from := max(inspectCommit(s, p, id, committed[s.Name][p]), b.Start); from < b.Stable {
			oldest[p], newest[p] = from, b.Stable-1
		}
	}
	records, err := g.admin.FirstRecords(ctx, s.Name, oldest)
	for p, b := range bounds {
		var first *delay.Record
		if rec, ok := records[p]; ok {
			first = &rec
		}
		g.keepStart(s.Name, p, committed[s.Name][p], b, first)
	}
	for _, p := range slices.Sorted(maps.Keys(records)) {
		rec := records[p]
		if delay.EffectOf(&rec).Extended {
			g.facts.Settings.Use(preflight.FeatureHeaders)
		}
		pending := Pending(rec, g.sources)
		pending.Nowhere = pending.Target != "" && !g.facts.Topics[pending.Target]
		s.Pending = append(s.Pending, pending)
	}
	if err == nil && s.Configs["message.timestamp.type"] == "LogAppendTime" {
		s.Newest = g.newest(ctx, s.Name, newest)
	}
	return err
}

// inspectCommit returns the offset from which a partition's records may be pending, or -1 for the log start. It also notes three
// problems in s: records that wait for "scheduler offsets accept", a commit by another program, and a commit that was copied from
// another topic (as by mirroring).
func inspectCommit(s *preflight.Source, partition int32, id offset.TopicID, c kafka.Committed) int64 {
	if c.Offset < 0 || c.Metadata == offset.Candidate {
		return c.Offset
	}
	if from, copied := offset.Copied(c.Metadata, id, c.Offset); copied {
		s.OtherTopic = append(s.OtherTopic, partition)
		return from
	}
	switch info, err := offset.Inspect(c.Metadata); {
	case errors.Is(err, offset.ErrForeign), errors.Is(err, offset.ErrNone):
		if s.Foreign == nil {
			s.Foreign = map[int32]string{}
		}
		s.Foreign[partition] = MetadataProblem(err)
	case err == nil && info.Hold != nil && !info.Hold.Decided:
		s.Held = append(s.Held, partition)
	}
	return c.Offset
}

// newest returns the latest broker append time of the records at the given offsets.
func (g *gatherer) newest(ctx context.Context, topic string, last map[int32]int64) (at time.Time) {
	records, err := g.admin.FirstRecords(ctx, topic, last)
	if err != nil {
		return at // The check then reports the broker's clock as unknown.
	}
	for _, r := range records {
		if stamp := safejson.Time(r.Timestamp); r.AppendTime && stamp.After(at) {
			at = stamp
		}
	}
	return at
}
