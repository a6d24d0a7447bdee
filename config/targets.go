package config

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"
	"unicode"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/tenant"
)

// TargetLimit caps the rate of some targets or tenants.
type TargetLimit struct {
	// Topics lists names or patterns of targets, or of tenants as TOPIC/TENANT. Each match is limited separately, together with
	// its retries. Those of a limited topic have a limit of their own only under a name or pattern that ends in -redelivery.
	// Default: none.
	Topics []string `mapstructure:"topics"`
	// Rate is the most records that the whole group sends to each of these in any period of the given length, such as
	// 500/s or 100/15m. A number alone is per second.
	// Default: 0.
	Rate int `mapstructure:"rate" range:"1..1000000000" rate:"limit"`
	// Per is the period in which Rate records may be sent, in whole seconds. Zero means one second. It has no
	// configuration key of its own: a rate such as 30/m sets both Rate and Per.
	Per time.Duration
}

// slowestRate is the longest time that a limit may put between two records.
const slowestRate = 24 * time.Hour

// Period returns Per, or one second if that is zero.
func (l TargetLimit) Period() time.Duration { return cmp.Or(l.Per, time.Second) }

// PerSecond returns the limit in records a second.
func (l TargetLimit) PerSecond() float64 { return l.rate().PerSecond() }

// String returns the rate as the configuration accepts it, such as 30/m.
func (l TargetLimit) String() string { return l.rate().String() }

func (l TargetLimit) rate() notation.Rate { return notation.Rate{Count: l.Rate, Per: l.Period()} }

// TargetPatterns returns those of Topics that name no tenant.
func (l TargetLimit) TargetPatterns() []string {
	return slices.DeleteFunc(slices.Clone(l.Topics), namesTenant)
}

func namesTenant(pattern string) bool {
	_, _, ok := tenant.Split(pattern)
	return ok
}

// forRedelivery reports whether a pattern of targets.limits gives redelivery topics a limit of their own.
func forRedelivery(pattern string) bool {
	topic, _, _ := tenant.Split(pattern)
	return strings.HasSuffix(topic, redeliverySuffix)
}

// LimitsTenants reports whether any tenant has a rate.
func (t *Targets) LimitsTenants() bool {
	return slices.ContainsFunc(t.Limits, func(l TargetLimit) bool { return slices.ContainsFunc(l.Topics, namesTenant) })
}

// LimitFor returns the index of the first entry of Limits that matches a topic or a TOPIC/TENANT, or -1. For a topic that may be
// a redelivery topic, use LimitOf.
func (t *Targets) LimitFor(name string) int {
	topic, id, _ := tenant.Split(name)
	_, i := t.LimitOf(topic, topic, id)
	return i
}

// LimitOf returns the index of the entry of Limits for a target, or for its tenant id unless that is empty, or -1. The records
// count against the returned topic: the target, or its business topic.
func (t *Targets) LimitOf(target, business, id string) (topic string, index int) {
	return t.find(target, business, func(pattern string) bool {
		if id == "" || pattern == "" {
			return id == pattern
		}
		return delay.MatchGlob(pattern, id) || strings.Contains(id, "~") && tenant.Name([]byte(pattern)) == id
	})
}

// LimitsTenantsOf reports whether any tenant of a target has a rate.
func (t *Targets) LimitsTenantsOf(target, business string) bool {
	_, i := t.find(target, business, func(pattern string) bool { return pattern != "" })
	return i >= 0
}

func (t *Targets) find(target, business string, matchesTenant func(pattern string) bool) (topic string, index int) {
	ofBusiness := -1
	ofTarget := -1
	for i := range t.Limits {
		for _, pattern := range t.Limits[i].Topics {
			topics, tenants, _ := tenant.Split(pattern)
			if !matchesTenant(tenants) {
				continue
			}
			own := target == business || forRedelivery(topics)
			matches := delay.MatchGlob(topics, target)
			switch {
			case own && matches:
				return target, i
			case !own && ofBusiness < 0 && delay.MatchGlob(topics, business):
				ofBusiness = i // A later entry may still give the redelivery topic a limit of its own.
			case matches && ofTarget < 0:
				ofTarget = i
			}
		}
	}
	if ofBusiness < 0 && ofTarget >= 0 { // A topic that an entry matches is never unlimited.
		return target, ofTarget
	}
	return business, ofBusiness
}

// StateTopic returns the topic in which the group's members share which targets are paused. The default
// name begins with __, so that no scheduler of any group or release treats it as a source or target.
func (c *Config) StateTopic() string {
	if c.Targets.StateTopic != "" {
		return c.Targets.StateTopic
	}
	return c.groupTopic("targets")
}

// groupTopic returns the default name of the group's state, progress or status topic, __GROUP-suffix. A group
// id that cannot be part of a topic name is hashed.
func (c *Config) groupTopic(suffix string) string {
	if name := internalPrefix + c.Group.ID + "-" + suffix; delay.ValidTopic(name) {
		return name
	}
	h := fnv.New64a()
	fmt.Fprint(h, c.Group.ID)
	return fmt.Sprintf("%sdelay-scheduler-%016x-%s", internalPrefix, h.Sum64(), suffix)
}

// UsesStateTopic reports whether the configuration sets targets.state_topic or has rate limits. Pausing a
// target also uses the state topic, but is done at run time and so does not count here.
func (c *Config) UsesStateTopic() bool {
	return c.Targets.StateTopic != "" || len(c.Targets.Limits) > 0
}

func (c *Config) checkTargets(p *problems) {
	p.checkGlobs("targets.allow", c.Targets.Allow)
	p.checkGlobs("targets.deny", c.Targets.Deny)
	if len(c.Targets.Allow) == 0 {
		p.add("targets.allow", "[]", `want at least one pattern, ["*"] for all`)
	}
	for i, limit := range c.Targets.Limits {
		path := indexed("targets.limits", i) + ".topics"
		if len(limit.Topics) == 0 {
			p.add(path, "[]", "want at least one name or pattern")
		}
		for j, pattern := range limit.Topics {
			c.checkLimited(p, indexed(path, j), pattern)
		}
		path = indexed("targets.limits", i) + ".rate"
		switch {
		case limit.Per < 0 || limit.Per%time.Second != 0:
			p.add(path, limit.Per.String(), "want a period of whole seconds")
		case limit.Rate > 0 && limit.Per/time.Duration(limit.Rate) > slowestRate:
			p.add(path, limit.String(), "want "+limitRange)
		}
	}
	c.checkOwnTopic(p, "targets.state_topic", c.Targets.StateTopic)
	switch header := c.Targets.TenantHeader; {
	case strings.ContainsFunc(header, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		p.add("targets.tenant_header", header, "want the name of a header, without blanks")
	case header != "" && delay.IsReserved(header):
		p.add("targets.tenant_header", header, "want a header of your own, such as tenant: the scheduler reads or changes this one")
	}
}

func (c *Config) checkLimited(p *problems, path, pattern string) {
	topic, id, hasTenant := tenant.Split(pattern)
	switch {
	case !delay.ValidGlob(topic):
		p.add(path, pattern, wantGlob)
	case !hasTenant:
	case strings.TrimSpace(id) == "":
		p.add(path, pattern, fmt.Sprintf("want a tenant after the /, or %s/* for each tenant", topic))
	case c.Targets.TenantHeader == "":
		p.add(path, pattern, "a tenant's rate needs targets.tenant_header: set it to the header that names the tenant")
	}
}

// checkOwnTopic validates the configured name of the state, progress or status topic. That topic must have no other use.
func (c *Config) checkOwnTopic(p *problems, path, name string) {
	switch {
	case name == "":
	case !delay.ValidTopic(name):
		p.add(path, name, "want a legal topic name, or an empty value")
	case c.isDeadLetterTopic(name) || c.Names(name) || name == "__consumer_offsets" || name == "__transaction_state":
		p.add(path, name, "want a topic of its own: this is a source, a dead-letter topic or one of Kafka's")
	}
}

// deniedOwnTopics returns the configured state, progress and status topics, which records must not be forwarded to. It
// leaves out a name that begins with __, because such targets are always denied.
func (c *Config) deniedOwnTopics() (names []string) {
	for _, name := range []string{c.Targets.StateTopic, c.Progress.Topic, c.Status.Topic} {
		if name != "" && !strings.HasPrefix(name, internalPrefix) {
			names = append(names, name)
		}
	}
	return names
}
