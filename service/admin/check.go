package admin

import (
	"cmp"
	"context"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/schedules/manage"
)

// maxNamedSchedules is how many invalid or suspect schedules of a topic get a finding each.
const maxNamedSchedules = 20

// Check compares a configuration with its cluster and this machine, and names invalid and suspect schedules. A running scheduler's
// checks do not name them, because its findings are shown to callers who may not read keys.
func Check(ctx context.Context, c *config.Config) ([]preflight.Finding, error) {
	facts, delayReaders, err := inspect.GatherWithDelayReaders(ctx, c)
	if err != nil {
		return nil, err
	}
	findings := slices.Concat(preflight.Judge(facts), SourceKindNotes(c, facts.Sources), delayReaderNotes(delayReaders))
	if facts.Unreachable != "" {
		return findings, nil
	}
	findings = append(findings, nearNameNotes(ctx, c, facts.Patterns)...)
	findings = append(findings, forgottenNotes(ctx, c)...)
	findings = append(findings, checkStoreRetention(ctx, c, facts.DeadLetters)...)
	if facts.Schedules != nil {
		for _, t := range facts.Schedules.Topics {
			if t.Err == "" {
				findings = append(findings, checkStoredSchedules(ctx, c, t.Name)...)
			}
		}
	}
	rank := func(f preflight.Finding) int { return slices.Index(preflight.Severities(), f.Severity) }
	slices.SortStableFunc(findings, func(a, b preflight.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	return findings, nil
}

func checkStoredSchedules(ctx context.Context, c *config.Config, topic string) (findings []preflight.Finding) {
	add := func(severity preflight.Severity, found, do string) {
		findings = append(findings, preflight.Finding{ID: preflight.IDSchedules, Severity: severity, Subject: topic, Found: found, Do: do})
	}
	list, err := manage.ListOnce(ctx, c, manage.Query{Topic: topic, States: []string{manage.Invalid, manage.Suspect}, Limit: maxNamedSchedules})
	if err != nil {
		add(preflight.Unknown, "its schedules cannot be read: "+err.Error(), "grant READ on the topic, and check again")
		return findings
	}
	for _, use := range list.NearLimit {
		findings = append(findings, preflight.Finding{
			ID: preflight.IDSchedules, Severity: preflight.Pass, Note: true, Subject: topic,
			Found: "new schedules are dead-lettered at the limit, and " + use.Usage(),
			Do:    "run scheduler schedules delete --ended --topic " + topic + ", or raise the limit",
		})
	}
	for _, s := range list.Schedules {
		add(preflight.Warn, s.Complaint(), "correct it where it is written (scheduler schedules set, its file or its application), or delete it")
	}
	if more := list.Matched - len(list.Schedules); more > 0 {
		add(preflight.Warn, human.Plural(more, "more schedule is", "more schedules are")+" invalid or suspect", "see scheduler schedules list --state invalid,suspect")
	}
	return findings
}
