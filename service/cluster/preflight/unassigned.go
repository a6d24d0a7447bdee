package preflight

import "fmt"

// Settled reports whether every member's subscription and assignment are known.
func (g Group) Settled() bool { return g.State == "Stable" && g.MembersKnown() }

// Unassigned returns a failure for each topic to which a member subscribes, and of which some partitions have no owner. It
// compares the assignment with what the members saw when they joined, so it needs no access to their topics. It returns nothing
// unless the group is Settled.
func (g Group) Unassigned() (findings []Finding) {
	if !g.Settled() {
		return nil
	}
	const fix = "the group's leader could not see them: give each service its own group.id, or upgrade every member, " +
		"or grant all members DESCRIBE on the topic and restart one"
	assigned := map[string]int{}
	for _, m := range g.Members {
		for topic, n := range m.Subscription.Assigned {
			assigned[topic] += n
		}
	}
	reported := map[string]bool{}
	for _, m := range g.Members {
		for _, topic := range m.Subscription.Topics {
			seen := m.Subscription.Seen[topic]
			if reported[topic] || assigned[topic] >= max(seen, 1) {
				continue
			}
			reported[topic] = true
			which := "any of its partitions"
			if seen > 0 {
				which = fmt.Sprintf("%d of its %d partitions", seen-assigned[topic], seen)
			}
			found := fmt.Sprintf("member %s subscribes to %s, but no member owns %s, so their records are not sent", m.Name(), topic, which)
			findings = append(findings, Finding{ID: IDUnassigned, Severity: Fail, Subject: topic, Found: found, Do: fix})
		}
	}
	return findings
}
