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

// Plan is the result of a dry run: the number of dead letters that a replay would select and send, and where to.
type Plan struct {
	Total int64 `json:"total"`
	// Topics and Classes count all matches, also those beyond Request.Max. Targets counts what is sent, and what has no target.
	Topics  []Tally `json:"topics"`
	Classes []Tally `json:"classes"`
	Targets []Tally `json:"targets"`
	// StaleCounts and Unroutable, which have no target, are the parts of Total that are known to be skipped.
	StaleCounts
	Unroutable int64 `json:"unroutable,omitempty"`
	// AtMost is set if more may be skipped, as when some records were not read.
	AtMost bool `json:"at_most,omitempty"`
	// Limited counts the incidents that are left out because they were replayed too often (see Request.Force). Taken
	// counts the incidents that are left out because they are already replayed, resolved or discarded (see Request.Again).
	Limited int64 `json:"limited"`
	Taken   int64 `json:"taken"`
	// Deleted counts the incidents that are left out because Kafka has deleted their records. A replay without Request.Max
	// reports them as skipped.
	Deleted int64 `json:"deleted,omitempty"`
	// Unreadable counts the incidents that are left out because a filter by content could not search them. Warnings says so too.
	Unreadable int64 `json:"unreadable,omitempty"`
	// Problems lists what prevents the replay, such as a target topic that is missing, paused or a dead-letter
	// topic.
	Problems []string `json:"problems,omitempty"`
	// Warnings describe the records that would be skipped, reordered, out of order, repeated, delayed again or early, that lose
	// their names, or whose target topic is uncertain, has a rate limit or needs transactions.
	Warnings []string `json:"warnings,omitempty"`
	// Differences lists what Request.Edit changes.
	Differences []Difference `json:"differences,omitempty"`
}

// Sending returns how many dead letters the replay would send.
func (p *Plan) Sending() int64 { return p.Total - p.Unsent() - p.Unroutable }

// Candidates returns what Total would be without Request.Max.
func (p *Plan) Candidates() (n int64) {
	for _, t := range p.Topics {
		n += t.Count
	}
	return n
}

// Places identifies the topics that a replay must not send to, or only slowly.
type Places struct {
	// IsDeadLetter and IsSource match the configured dead-letter and source topics. Nil matches none.
	IsDeadLetter, IsSource func(topic string) bool
	// IsRateLimited matches the targets that have a rate limit. Nil matches none.
	IsRateLimited func(topic string) bool
}

// Layouts relates business topics to their delay and retry topics. *config.Config implements it.
type Layouts interface {
	Layout(business string) delay.Layout
	Locate(topic string) (business string, role delay.Role)
}

// unknownTarget is shown as the target in a Plan for records whose original topic is unknown.
const unknownTarget = "(none: original topic unknown)"

// doubtfulTarget is shown as the target in a Plan for records whose target is uncertain (see
// delay.Route.Doubt).
const doubtfulTarget = "(none: target uncertain)"

func isNoTarget(t Tally) bool { return t.Name == unknownTarget || t.Name == doubtfulTarget }

const maxWarnings = 20

func (o *Options) plan(ctx context.Context, c Cluster, r Request, bundles []Bundle) (Plan, error) {
	made := planOf(o.Layouts, r, bundles)
	problems, err := o.problems(ctx, c.Topics, r, made)
	if err != nil {
		return made, fmt.Errorf("check the replay's target topics: %w", brokerError{err})
	}
	made.Problems = problems
	if err := made.warnOfTransactions(ctx, c); err != nil {
		return made, fmt.Errorf("check the replay's target topics: %w", brokerError{err})
	}
	err = made.addControls(ctx, c.Controls)
	return made, err
}

// warnOfTransactions names the targets that the replay writes to in transactions.
func (p *Plan) warnOfTransactions(ctx context.Context, c Cluster) error {
	if c.Transactional == nil || len(p.Problems) > 0 {
		return nil
	}
	for _, t := range p.Targets {
		if isNoTarget(t) {
			continue
		}
		why, err := c.Transactional(ctx, t.Name)
		if err != nil {
			return err
		}
		if why != "" {
			warning := fmt.Sprintf("%s is written in transactions, because %s: its consumers must read only committed records", t.Name, why)
			p.Warnings = addWarnings(p.Warnings, []string{warning})
		}
	}
	return nil
}

// planOf totals the selected incidents by topic, error class and target.
func planOf(l Layouts, r Request, bundles []Bundle) Plan {
	var p Plan
	warnings := map[string]int64{}
	topics := map[string]int64{}
	classes := map[string]int64{}
	targets := map[string]int64{}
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
		to, why := r.To.destination(l, b.Born, b.TargetGroup, b.Route)
		switch {
		case why == whyNoOrigin:
			to = unknownTarget
		case why != "":
			to = doubtfulTarget
			warnings["will be skipped: "+why] += b.Count
		case b.RouteUnknown && r.To.Topic == "":
			warnings["stored without their routing headers: target-topic and conflicting headers are applied when sending, and not shown in this plan"] += b.Count
		}
		targets[to] += b.Count
		if why != "" {
			p.Unroutable += b.Count
		}
	}
	p.Topics = talliesOf(topics)
	p.Classes = talliesOf(classes)
	p.Targets = talliesOf(targets)
	for _, w := range talliesOf(warnings)[:min(len(warnings), maxWarnings)] {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%d %s", w.Count, w.Name))
	}
	if r.Max > 0 {
		p.Total = min(p.Total, r.Max+p.Unroutable)
	}
	return p
}

// talliesOf converts a map of counts to a list, largest count first.
func talliesOf(counts map[string]int64) []Tally {
	all := make([]Tally, 0, len(counts))
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, Tally{Name: name, Count: counts[name]})
	}
	slices.SortStableFunc(all, func(a, b Tally) int { return cmp.Compare(b.Count, a.Count) })
	return all
}

// problems lists the plan's target topics that cannot be used, each with the reason.
func (p Places) problems(ctx context.Context, topics Topics, r Request, plan Plan) ([]string, error) {
	var problems, names []string
	for _, t := range plan.Targets {
		if isNoTarget(t) {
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

// refuses returns why a replay must not send to a topic, or "" if it may.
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
		return "is a source topic of the scheduler: use scheduler dlq replay --to retry to have the records retried"
	}
	return ""
}

func problemsError(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrRequest, strings.Join(problems, "; "))
}

const whyNoOrigin = "the dead letter has no original topic: name a topic for the replay (scheduler dlq replay --to TOPIC)"

// destination returns the topic to replay a dead letter to, or why there is none. By default that is the topic in the
// record's target-topic header. If the record's headers disagree about the topic, the user may have to name one with --to.
func (t Target) destination(l Layouts, origin, group string, route delay.Route) (topic, why string) {
	byDefault := t == Target{}
	switch {
	case route.Doubt != "" && t.Topic == "" && (route.Target == "" || byDefault):
		return "", route.Doubt + ": name a topic for the replay (scheduler dlq replay --to TOPIC)"
	case route.Target != "" && byDefault:
		return route.Target, ""
	}
	return t.topicFor(l, origin, group)
}

// topicFor returns the topic to replay to, given a record's original topic and the consumer group that failed on
// it. If there is no such topic, it returns why.
func (t Target) topicFor(l Layouts, origin, group string) (topic, why string) {
	switch {
	case t.Topic != "":
		return t.Topic, ""
	case origin == "":
		return "", whyNoOrigin
	}
	business, role := locate(l, origin)
	switch {
	case t.Retry:
		return retryTopic(l, business), ""
	case t.Redelivery != "":
		return delay.RedeliveryTopic(business, t.Redelivery), ""
	case group != "" && !t.Original:
		return delay.RedeliveryTopic(business, group), ""
	case role == delay.RoleDelay:
		return origin, "" // The record was never delivered, so the scheduler must check its target and due time.
	}
	// If the original topic is a retry topic, replay to its business topic instead. A retry topic appears as the
	// original only if a producer omitted the original-topic header.
	return business, ""
}

func locate(l Layouts, topic string) (business string, role delay.Role) {
	if l == nil {
		return delay.Locate(topic)
	}
	return l.Locate(topic)
}

// retryTopic returns the topic for a business topic's first retry. If none is configured here, it returns the
// default name (<topic>-retry), because another scheduler may read that topic.
func retryTopic(l Layouts, business string) string {
	if l != nil {
		switch layout := l.Layout(business); {
		case len(layout.Retry) > 0:
			return layout.Retry[0]
		case len(layout.Ladder) > 0:
			return layout.Ladder[0]
		}
	}
	return delay.RetryTopic(business)
}
