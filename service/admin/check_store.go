package admin

import (
	"context"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// checkStoreRetention compares the incident store's retention with that of each topic that the DLQ service reads.
// "scheduler dlq run" needs no setting, so the sources' dead-letter topics are always compared.
func checkStoreRetention(ctx context.Context, c *config.Config, ofSources []preflight.DeadLetter) (findings []preflight.Finding) {
	var topics []preflight.Topic
	for _, d := range ofSources {
		if d.Configs != nil && c.IsDeadLetter(d.Name) { // Unreadable settings have their own finding.
			topics = append(topics, d.Topic)
		}
	}
	if configuresDLQService(c.DeadLetters) { // Otherwise, a source's pattern may match only other teams' topics.
		others, err := otherDeadLetterTopics(ctx, c, ofSources)
		if err != nil {
			others = []preflight.Topic{{Name: "dead_letters.topics", ConfigsErr: inspect.ErrText(err)}}
		}
		topics = append(topics, others...)
	}
	for _, t := range topics {
		findings = append(findings, preflight.StoreRetention(t, c.DeadLetters.Retention))
	}
	return findings
}

func configuresDLQService(d config.DeadLetters) bool {
	defaults := config.Default().DeadLetters
	hasStore := d.Store != "" || d.StoreFile != "" || d.Server != ""
	changed := d.Retention != defaults.Retention || !slices.Equal(d.Topics, defaults.Topics)
	return d.Enabled || hasStore || changed
}

// otherDeadLetterTopics describes the DLQ service's topics that belong to no source, such as other frameworks'.
func otherDeadLetterTopics(ctx context.Context, c *config.Config, ofSources []preflight.DeadLetter) (topics []preflight.Topic, err error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	listed, err := inspect.Topics(ctx, admin, setup.DeadLetterNames(c))
	if err != nil {
		return nil, err
	}
	known := map[string]bool{}
	for _, d := range ofSources {
		known[d.Name] = true
	}
	names := slices.DeleteFunc(inspect.TopicNames(listed), func(name string) bool { return known[name] || !c.IsDeadLetter(name) })
	settings, why := inspect.TopicConfigs(ctx, admin, names)
	for _, name := range names {
		topics = append(topics, preflight.Topic{Name: name, Configs: settings[name], ConfigsErr: why[name]})
	}
	return topics, nil
}
