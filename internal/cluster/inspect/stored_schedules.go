package inspect

import (
	"cmp"
	"context"
	"slices"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/schedules/manage"
	"delay-scheduler/preflight"
)

// maxNamedSchedules is how many invalid or suspect schedules of a topic get a finding each.
const maxNamedSchedules = 20

// withStoredSchedules adds the findings about invalid and suspect schedules. Only "scheduler check" does so: the findings of a
// running scheduler are shown to callers who may not read keys.
func (g *gatherer) withStoredSchedules(ctx context.Context, findings []preflight.Finding) []preflight.Finding {
	if !g.full || g.facts.Schedules == nil || g.facts.Unreachable != "" {
		return findings
	}
	for _, t := range g.facts.Schedules.Topics {
		if t.Err == "" {
			findings = append(findings, g.storedSchedules(ctx, t.Name)...)
		}
	}
	rank := func(f preflight.Finding) int { return slices.Index(preflight.Severities(), f.Severity) }
	slices.SortStableFunc(findings, func(a, b preflight.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	return findings
}

func (g *gatherer) storedSchedules(ctx context.Context, topic string) (findings []preflight.Finding) {
	add := func(severity preflight.Severity, found, do string) {
		findings = append(findings, preflight.Finding{ID: preflight.IDSchedules, Severity: severity, Subject: topic, Found: found, Do: do})
	}
	list, err := manage.ListOnce(ctx, g.config, manage.Query{Topic: topic, States: []string{manage.Invalid, manage.Suspect}, Limit: maxNamedSchedules})
	if err != nil {
		add(preflight.Unknown, "its schedules cannot be read: "+err.Error(), "grant READ on the topic, and check again")
		return findings
	}
	for _, s := range list.Schedules {
		add(preflight.Warn, s.Complaint(), "correct it where it is written (scheduler schedules set, its file or its application), or delete it")
	}
	if more := list.Matched - len(list.Schedules); more > 0 {
		add(preflight.Warn, human.Plural(more, "more schedule is", "more schedules are")+" invalid or suspect", "see scheduler schedules list --state invalid,suspect")
	}
	return findings
}
