package preflight

import (
	"fmt"
	"maps"
	"slices"
)

// PreviousState is the state topic of a group that may have come before the configured one.
type PreviousState struct {
	Group, Topic string
	// HasCommits means that the group has commits for our sources, and is not the configured group.
	HasCommits bool
	Paused     []PausedTarget // the pauses that concern our targets
	Err        string         // why the pauses are unknown
}

// Findings returns a warning for each of the pauses, or a finding that says that they are unknown.
func (s PreviousState) Findings() (findings []Finding) {
	if s.Err != "" {
		return []Finding{{
			ID: IDPreviousPause, Severity: Unknown, Subject: s.Topic,
			Found: fmt.Sprintf("whether group %q has paused targets is unknown, and its pauses do not stop this scheduler: %s", s.Group, s.Err),
			Do:    "run scheduler targets list with that group.id and its credentials, or grant READ on the topic",
		}}
	}
	targets, tenants := splitPaused(s.Paused)
	for _, p := range targets {
		// The text leaves out the pause's reason, because it becomes a health detail, which needs no login.
		findings = append(findings, s.finding(p.Name, fmt.Sprintf("paused %s since %s", p.Name, stamp(p.Since))))
	}
	for _, topic := range slices.Sorted(maps.Keys(tenants)) {
		f := s.finding(topic+"/TENANT", pausedTenants(tenants[topic])+" of "+topic)
		f.Do += "; scheduler targets list with that group.id names them"
		findings = append(findings, f)
	}
	return findings
}

func (s PreviousState) finding(target, what string) Finding {
	keep := "scheduler targets pause " + target
	effect := "that pause does not stop this scheduler"
	if s.HasCommits {
		effect = "that keeps a new group from starting, but does not stop one that has run"
		keep += ", or with both groups stopped, scheduler offsets copy --from-group " + quoted(s.Group)
	}
	return Finding{
		ID: IDPreviousPause, Severity: Warn, Subject: target,
		Found: fmt.Sprintf("group %q has %s in %s; %s", s.Group, what, s.Topic, effect),
		Do:    fmt.Sprintf("keep the pause (%s) or end it (scheduler targets resume %s)", keep, target),
	}
}

func (j *judge) previousPauses() {
	if j.PreviousErr != "" {
		j.add(IDPreviousPause, Unknown, "groups", "the search for the pauses of previous groups is incomplete: "+j.PreviousErr, "check again")
	}
	for _, s := range j.Previous {
		j.findings = append(j.findings, s.Findings()...)
	}
}
