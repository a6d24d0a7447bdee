package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// Places says which topics a replay must not send to.
type Places struct {
	// IsDeadLetter and IsSource know the configured dead-letter topics and the scheduler's own
	// sources. Nil: there are none.
	IsDeadLetter, IsSource func(topic string) bool
}

// unknownTarget stands for the topics of those that do not say where they were born.
const unknownTarget = "(none: original topic unknown)"

// doubtfulTarget stands for the topics of those with a delay.Route.Doubt.
const doubtfulTarget = "(none: target uncertain)"

const maxWarnings = 20

// plan says what a request would do.
func (p Places) plan(ctx context.Context, topics Topics, r Request, bundles []Bundle) (Plan, error) {
	made := planOf(r, bundles)
	problems, err := p.problems(ctx, topics, r, made)
	if err != nil {
		return made, fmt.Errorf("check the replay's target topics: %w", brokerError{err})
	}
	made.Problems = problems
	return made, nil
}

// planOf sums up what a request selects.
func planOf(r Request, bundles []Bundle) Plan {
	var p Plan
	warnings := map[string]int64{}
	topics, classes, targets := map[string]int64{}, map[string]int64{}, map[string]int64{}
	for _, b := range bundles {
		switch {
		case b.State != Open && !r.Again:
			p.Taken += b.Count
			continue
		case b.Limited && !r.Force:
			p.Limited += b.Count
			continue
		}
		p.Total += b.Count
		topics[b.Topic] += b.Count
		classes[b.Class] += b.Count
		to, why := r.To.destination(b.Born, b.TargetGroup, b.Route)
		switch {
		case why == whyUnborn:
			to = unknownTarget
		case why != "":
			to = doubtfulTarget
			warnings["will be skipped: "+why] += b.Count
		case b.RouteUnknown && r.To.Topic == "":
			warnings["stored by an earlier version: target-topic and conflicting headers are applied when sending, and not shown in this plan"] += b.Count
		}
		targets[to] += b.Count
	}
	p.Topics, p.Classes, p.Targets = talliesOf(topics), talliesOf(classes), talliesOf(targets)
	for _, w := range talliesOf(warnings)[:min(len(warnings), maxWarnings)] {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%d %s", w.Count, w.Name))
	}
	if r.Max > 0 {
		p.Total = min(p.Total, r.Max)
	}
	return p
}

// talliesOf gives counts from the most to the least.
func talliesOf(counts map[string]int64) []Tally {
	all := make([]Tally, 0, len(counts))
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, Tally{Name: name, Count: counts[name]})
	}
	slices.SortStableFunc(all, func(a, b Tally) int { return cmp.Compare(b.Count, a.Count) })
	return all
}

// problems says what is the matter with the targets of a plan.
func (p Places) problems(ctx context.Context, topics Topics, r Request, plan Plan) ([]string, error) {
	var problems, names []string
	for _, t := range plan.Targets {
		if t.Name == unknownTarget || t.Name == doubtfulTarget {
			continue
		}
		if why := p.refuses(t.Name, r, plan); why != "" {
			problems = append(problems, fmt.Sprintf("%s %s", t.Name, why))
			continue
		}
		names = append(names, t.Name)
	}
	facts, err := topics.Look(ctx, names...)
	for _, name := range names {
		switch f := facts[name]; {
		case f.Missing:
			problems = append(problems, fmt.Sprintf("%s does not exist", name))
		case f.Closed != "":
			problems = append(problems, fmt.Sprintf("%s cannot be written to: %s", name, f.Closed))
		}
	}
	return problems, err
}

// refuses says why nothing may be replayed to a topic; empty: it may.
func (p Places) refuses(topic string, r Request, plan Plan) string {
	switch {
	case !delay.ValidTopic(topic):
		return "is not a legal topic name"
	case strings.HasPrefix(topic, "__"):
		return "is an internal topic"
	case slices.ContainsFunc(plan.Topics, func(t Tally) bool { return t.Name == topic }):
		return "is the dead-letter topic being replayed"
	case p.IsDeadLetter != nil && p.IsDeadLetter(topic):
		return "is a dead-letter topic"
	case r.To.Topic == topic && p.IsSource != nil && p.IsSource(topic):
		return "is a source topic of the scheduler: use --to retry to have the records retried"
	}
	return ""
}
