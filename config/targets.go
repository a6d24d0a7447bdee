package config

import (
	"fmt"
	"hash/fnv"
	"strings"

	"delay-scheduler/delay"
)

// TargetLimit caps the rate of some targets.
type TargetLimit struct {
	// Topics lists target names or patterns. Each matching topic is limited separately.
	// Default: none.
	Topics []string `mapstructure:"topics"`
	// Rate is the most records a second that the whole group sends to each of these topics. It
	// must be set.
	// Default: 0.
	Rate int `mapstructure:"rate" range:"1..1000000000"`
}

// LimitFor returns the index of the first entry of Limits that matches a target, or -1.
func (t *Targets) LimitFor(target string) int {
	for i := range t.Limits {
		for _, pattern := range t.Limits[i].Topics {
			if delay.MatchGlob(pattern, target) {
				return i
			}
		}
	}
	return -1
}

// StateTopic returns the topic that stores the group's pauses. The default begins with __, so no
// scheduler of any group or version reads it as a source or forwards to it.
func (c *Config) StateTopic() string {
	if c.Targets.StateTopic != "" {
		return c.Targets.StateTopic
	}
	if name := internalPrefix + c.Group.ID + "-targets"; delay.ValidTopic(name) {
		return name
	}
	h := fnv.New64a()
	fmt.Fprint(h, c.Group.ID)
	return fmt.Sprintf("%sdelay-scheduler-%016x-targets", internalPrefix, h.Sum64())
}

// UsesStateTopic reports whether the configuration itself calls for the state topic. A pause
// needs no configuration.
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
		p.checkGlobs(path, limit.Topics)
	}
	switch name := c.Targets.StateTopic; {
	case name == "":
	case !delay.ValidTopic(name):
		p.add("targets.state_topic", name, "want a legal topic name, or an empty value")
	case c.isDeadLetterTopic(name) || c.Names(name) || name == "__consumer_offsets" || name == "__transaction_state":
		p.add("targets.state_topic", name, "want a topic of its own: this is a source, a dead-letter topic or one of Kafka's")
	}
}

// deniedStateTopic returns the state topic if only targets.deny can keep records away from it.
func (c *Config) deniedStateTopic() []string {
	if name := c.Targets.StateTopic; name != "" && !strings.HasPrefix(name, internalPrefix) {
		return []string{name}
	}
	return nil
}
