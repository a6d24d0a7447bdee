package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
)

// CheckDrift returns the checks that do not pass on the topics that differ from a plan. It fails if the checks are incomplete.
func CheckDrift(ctx context.Context, c *config.Config, plan preflight.TopicPlan) ([]preflight.Finding, error) {
	facts, err := inspect.Gather(ctx, c)
	switch {
	case err != nil:
		return nil, err
	case facts.Unreachable != "":
		return nil, errors.New(facts.Unreachable)
	case len(facts.Unchecked) > 0:
		return nil, errors.New("the time ran out")
	}
	differs := map[string]bool{}
	for _, t := range plan.Topics {
		differs[t.Name] = len(t.Drift) > 0
	}
	risks := sourceRisks(plan)
	findings := slices.DeleteFunc(preflight.Judge(facts), func(f preflight.Finding) bool {
		if f.ID == preflight.IDAccess {
			return true // Whoever creates topics need not have the scheduler's ACLs.
		}
		topic, _, _ := strings.Cut(f.Subject, "/") // A subject may be a partition.
		repeated := slices.ContainsFunc(risks, func(r preflight.Finding) bool { return r.ID == f.ID && r.Subject == f.Subject })
		return f.Severity == preflight.Pass || !differs[topic] || repeated
	})
	return slices.Concat(risks, compactedRedeliveries(plan), findings), nil
}

// sourceRisks returns a failure for each difference with which a source sends records early or loses them.
func sourceRisks(plan preflight.TopicPlan) (findings []preflight.Finding) {
	ids := map[string]string{"message.timestamp.type": preflight.IDTimestamp, "retention.bytes": preflight.IDRetentionBytes}
	for _, t := range plan.Topics {
		for _, d := range t.Drift {
			if d.Risk == "" {
				continue
			}
			fix := "Pass --fix-drift to set it to " + d.Want
			if !d.Fixable {
				fix = "The cluster refuses to change it: use its own tools"
			}
			findings = append(findings, preflight.Finding{
				ID: ids[d.Setting], Severity: preflight.Fail, Subject: t.Name,
				Found: fmt.Sprintf("%s is %s: %s. %s, or --allow-drift to keep it", d.Setting, d.Is, d.Risk, fix),
			})
		}
	}
	return findings
}

// compactedRedeliveries returns a failure for each compacted redelivery topic. The checks do not read the policy of targets.
func compactedRedeliveries(plan preflight.TopicPlan) (findings []preflight.Finding) {
	for _, t := range plan.Topics {
		for _, d := range t.Drift {
			compacted := d.Setting == "cleanup.policy" && strings.Contains(d.Is, "compact")
			if compacted && t.Role == "redelivery" {
				findings = append(findings, preflight.Finding{
					ID: preflight.IDCleanup, Severity: preflight.Fail, Subject: t.Name,
					Found: "cleanup.policy is " + d.Is + ": compaction deletes older retries of a key, even unread ones",
				})
			}
		}
	}
	return findings
}
