package inspect

import (
	"context"

	"delay-scheduler/internal/cluster/redelivery"
	"delay-scheduler/preflight"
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

// RedeliveryBacklog converts a result to the facts of package preflight.
func RedeliveryBacklog(r redelivery.Result) preflight.RedeliveryBacklog {
	b := preflight.RedeliveryBacklog{Topic: r.Name, Business: r.Business, Group: r.Group, GroupGone: r.GroupGone, Err: ErrText(r.Err)}
	if r.Unread {
		b.Unread = r.Records
	}
	return b
}
