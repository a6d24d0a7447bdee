package inspect

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/redelivery"
)

// redeliveries looks for retries that no consumer group reads, or that compaction could delete.
func (g *gatherer) redeliveries(ctx context.Context) error {
	ctx, cancel := searchContext(ctx)
	defer cancel()
	topics, err := redelivery.List(ctx, g.admin, g.sources)
	if err != nil {
		g.facts.Redeliveries = []preflight.RedeliveryBacklog{{Topic: "redelivery topics", Err: ErrText(err)}}
	}
	var names []string
	for _, r := range redelivery.Examine(ctx, g.admin, topics) {
		g.facts.Redeliveries = append(g.facts.Redeliveries, RedeliveryBacklog(r))
		names = append(names, r.Name)
	}
	settings, _ := configTexts(g.admin.AllTopicConfigs(ctx, names...)) // DescribeConfigs on them is optional.
	for _, name := range names {
		if configs, ok := settings[name]; ok {
			g.facts.RedeliveryTopics = append(g.facts.RedeliveryTopics, preflight.Topic{Name: name, Configs: configs})
		}
	}
	return nil
}

// redeliveryPatterns finds the topics for each entry of targets.allow such as orders-*-redelivery.
func (g *gatherer) redeliveryPatterns(ctx context.Context, sources, deadLetters []string) (patterns []preflight.Pattern, err error) {
	if !slices.ContainsFunc(g.facts.Settings.Allow, redelivery.IsPattern) {
		return nil, nil
	}
	all, err := g.admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	notBusiness := slices.Concat(sources, deadLetters)
	candidates := slices.DeleteFunc(TopicNames(all), func(name string) bool { return slices.Contains(notBusiness, name) })
	for _, entry := range g.facts.Settings.Allow {
		if !redelivery.IsPattern(entry) {
			continue
		}
		p := preflight.Pattern{Path: "targets.allow", Pattern: entry}
		for _, name := range candidates {
			if delay.MatchGlob(entry, name) && g.redeliversTo(name, sources, candidates) {
				p.Topics = append(p.Topics, name)
			}
		}
		patterns = append(patterns, p)
	}
	return patterns, nil
}

// redeliversTo reports whether a source may send to a redelivery topic that belongs to one of its own topics. orders-*-redelivery
// also matches those of orders-eu. If that is another scheduler's topic, this one needs no access to them.
func (g *gatherer) redeliversTo(topic string, sources, businesses []string) bool {
	owner, _ := redelivery.Split(topic, businesses)
	return slices.ContainsFunc(sources, func(source string) bool {
		rules := g.sources.Of(source).Rules
		business, _ := g.sources.Locate(source)
		foreign := owner != "" && owner != business && rules.Refuses(owner) != ""
		return !foreign && rules.Refuses(topic) == ""
	})
}

// RedeliveryBacklog converts a result to the facts of package preflight.
func RedeliveryBacklog(r redelivery.Result) preflight.RedeliveryBacklog {
	b := preflight.RedeliveryBacklog{Topic: r.Name, Business: r.Business, Group: r.Group, GroupGone: r.GroupGone, Err: ErrText(r.Err)}
	if r.Unread {
		b.Unread = r.Records
	}
	return b
}
