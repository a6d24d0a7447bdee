package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
)

// topics describes the source topics, their dead-letter topics, and the targets that are listed by name or are redelivery topics.
func (g *gatherer) topics(ctx context.Context, all []kafkaadmin.TopicInfo) (err error) {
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
	if g.full { // A running scheduler avoids a listing of all topics.
		if g.facts.RedeliveryPatterns, err = g.redeliveryPatterns(ctx, sources, deadLetters); err != nil {
			return err
		}
	}
	targets := g.targets(sources)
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
	settings, why := g.configs(ctx, g.states)
	topic := func(name string) preflight.Topic { return topicOf(name, g.states[name], settings[name], why[name]) }
	for _, name := range sources {
		g.facts.Sources = append(g.facts.Sources, g.source(topic(name)))
	}
	for _, name := range deadLetters {
		g.facts.DeadLetters = append(g.facts.DeadLetters, preflight.DeadLetter{Topic: topic(name), Sources: of[name], Matched: g.matches(name)})
	}
	for _, name := range targets {
		g.facts.Targets = append(g.facts.Targets, topic(name))
	}
	return nil
}

// configs is like TopicConfigs, for the topics that exist. In a running scheduler, a temporary failure leaves the check unfinished, so
// that it is soon repeated. A wrong setting would otherwise count as corrected.
func (g *gatherer) configs(ctx context.Context, states map[string]kafkaadmin.TopicState) (settings map[string]map[string]string, why map[string]string) {
	all, failed := g.admin.AllTopicConfigs(ctx, existing(states)...)
	for topic, err := range failed {
		if !g.full && group.Unanswered(err) {
			g.facts.Unchecked = append(g.facts.Unchecked, "the settings of "+topic)
			break
		}
	}
	return configTexts(all, failed)
}

// targets returns the configured business topics, the allowed targets that are neither patterns nor sources, and the topics
// that were found for redelivery patterns.
func (g *gatherer) targets(sources []string) []string {
	allowed := slices.Clone(g.facts.Settings.Allow)
	for _, p := range g.facts.RedeliveryPatterns {
		allowed = append(allowed, p.Topics...)
	}
	names := slices.Clone(g.facts.Settings.Business)
	for _, name := range allowed {
		if delay.ValidTopic(name) && !slices.Contains(sources, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func topicOf(name string, state kafkaadmin.TopicState, configs map[string]string, why string) preflight.Topic {
	t := preflight.Topic{Name: name, Configs: configs, ConfigsErr: why, Rights: rights(state.Operations, nil)}
	if errors.Is(state.Err, connection.ErrUnknownTopic) {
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

// source describes a source topic, except for what the step progress adds.
func (g *gatherer) source(t preflight.Topic) preflight.Source {
	src, _ := g.config.SourceFor(t.Name)
	rules := g.sources.Of(t.Name)
	s := preflight.Source{Topic: t, MaxDelay: src.MaxDelay, Carry: rules.Carry, CarryAuto: rules.CarryAuto, DeadLetter: rules.Rules.DeadLetter(t.Name)}
	s.Path = SourcePath(g.config, src)
	s.NoID = t.Err == "" && !t.Missing && g.states[t.Name].ID == offset.TopicID{}
	s.PendingErr = errOutOfTime.Error()
	if !readable(&s) {
		s.PendingErr = "a partition cannot be read"
	}
	return s
}

func readable(s *preflight.Source) bool {
	offline := slices.ContainsFunc(s.Partitions, func(p preflight.Partition) bool { return !p.Leader })
	return s.Err == "" && !s.Missing && !offline
}

// sourceNamed returns the facts of a source topic. The sources are sorted by name.
func (g *gatherer) sourceNamed(topic string) *preflight.Source {
	i, _ := slices.BinarySearchFunc(g.facts.Sources, topic, func(s preflight.Source, name string) int { return cmp.Compare(s.Name, name) })
	return &g.facts.Sources[i]
}
