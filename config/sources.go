package config

import (
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

const (
	deadLetterSuffix = "-dlq"
	redeliverySuffix = "-redelivery"
	internalPrefix   = "__"
)

// SourceFor returns the first source with a pattern that matches topic. It returns false for dead-letter
// topics, schedule topics, internal topics and the scheduler's own state, progress and status topics.
func (c *Config) SourceFor(topic string) (*Source, bool) {
	if strings.HasPrefix(topic, internalPrefix) || c.isDeadLetterTopic(topic) || c.IsScheduleTopic(topic) || topic == c.Targets.StateTopic || topic == c.Progress.Topic || topic == c.Status.Topic {
		return nil, false
	}
	for i := range c.Sources {
		for _, pattern := range c.Sources[i].Topics {
			if delay.MatchGlob(pattern, topic) {
				return &c.Sources[i], true
			}
		}
	}
	return nil, false
}

// Names reports whether a source lists topic by name, rather than by a pattern.
func (c *Config) Names(topic string) bool {
	return slices.ContainsFunc(c.Sources, func(s Source) bool { return slices.Contains(s.Topics, topic) })
}

func (c *Config) isDeadLetterTopic(topic string) bool {
	return strings.HasSuffix(topic, deadLetterSuffix) || c.namesDeadLetterTopic(topic)
}

func (c *Config) namesDeadLetterTopic(topic string) bool {
	for i := range c.Sources {
		if d := c.Sources[i].DeadLetterTopic; d != "" && d == topic {
			return true
		}
	}
	return false
}

// TargetsOf returns a source's own allow and deny lists for targets, or the global lists if it has none.
// The result never permits the scheduler's own state, progress and status topics.
func (c *Config) TargetsOf(s *Source) TargetRules {
	rules := TargetRules{Allow: c.Targets.Allow, Deny: c.Targets.Deny}
	if len(s.Targets.Allow) > 0 || len(s.Targets.Deny) > 0 {
		rules = s.Targets
	}
	rules.Deny = append(slices.Clip(rules.Deny), c.deniedOwnTopics()...)
	return rules
}

// Warnings describes the settings that are valid but probably unintended.
func (c *Config) Warnings() []string {
	w := append([]string(nil), c.warnings...)
	if c.Group.InstanceID == "" && c.Group.SessionTimeout > c.Group.RebalanceTimeout {
		w = append(w, fmt.Sprintf("group.session_timeout (%s) is above group.rebalance_timeout (%s): without group.instance_id this only delays the rebalance after a crash",
			formatDuration(c.Group.SessionTimeout), formatDuration(c.Group.RebalanceTimeout)))
	}
	w = append(w, c.namesWarnings()...)
	w = append(w, c.scheduleWarnings()...)
	w = append(w, c.insecure()...)
	w = append(w, shadowed("sources", len(c.Sources), covers, func(i int) []string { return c.Sources[i].Topics })...)
	return append(w, shadowed("targets.limits", len(c.Targets.Limits), coversLimited, func(i int) []string { return c.Targets.Limits[i].Topics })...)
}

// shadowed warns of patterns that have no effect, because an earlier pattern matches all of their topics.
func shadowed(list string, n int, covers func(pattern, other string) bool, topics func(int) []string) []string {
	type seen struct{ path, pattern string }
	var earlier []seen
	var w []string
	for i := range n {
		for j, pattern := range topics(i) {
			path := fmt.Sprintf("%s[%d].topics[%d]", list, i, j)
			for _, e := range earlier {
				if covers(e.pattern, pattern) {
					w = append(w, fmt.Sprintf("%s (%s) has no effect: the first match wins, and %s (%s) already matches those topics",
						path, withoutTenant(pattern), e.path, withoutTenant(e.pattern)))
					break
				}
			}
			earlier = append(earlier, seen{path, pattern})
		}
	}
	return w
}

// withoutTenant keeps a tenant's name out of the log, because a mask may hide it.
func withoutTenant(pattern string) string {
	if topic, _, ok := tenant.Split(pattern); ok {
		return tenant.Join(topic, "...")
	}
	return pattern
}

// coversLimited is like covers, for the patterns of targets.limits.
func coversLimited(pattern, other string) bool {
	topic, id, hasTenant := tenant.Split(pattern)
	otherTopic, otherID, otherHasTenant := tenant.Split(other)
	sameKind := hasTenant == otherHasTenant && forRedelivery(pattern) == forRedelivery(other)
	return sameKind && covers(topic, otherTopic) && covers(id, otherID)
}

// covers reports whether pattern matches every name that the pattern other matches. It may give a false
// negative, as for a?* and a*?, but never a false positive.
func covers(pattern, other string) bool {
	row := make([]bool, len(other)+1) // row[j] means that pattern[:i] covers other[:j]
	row[0] = true
	for i := range len(pattern) {
		corner := row[0]
		row[0] = row[0] && pattern[i] == '*'
		for j := range len(other) {
			above := row[j+1]
			if pattern[i] == '*' {
				row[j+1] = above || row[j]
			} else {
				row[j+1] = corner && other[j] != '*' && (pattern[i] == '?' || pattern[i] == other[j])
			}
			corner = above
		}
	}
	return row[len(other)]
}
