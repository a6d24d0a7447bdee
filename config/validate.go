package config

import (
	"fmt"
	"net"
	"reflect"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
)

// Validate checks the whole configuration. The error joins a *fieldError for each problem.
func (c *Config) Validate() error { return c.check().err() }

func (c *Config) check() problems {
	var p problems
	p.checkLimits(reflect.ValueOf(c).Elem(), "")
	c.checkKafka(&p)
	c.checkSecurity(&p)
	c.checkGroup(&p)
	c.checkSources(&p)
	c.checkTargets(&p)
	c.checkSchedules(&p)
	if c.Memory.Budget < LeastBudget {
		p.add("memory.budget", c.Memory.Budget.String(), fmt.Sprintf("want at least %v to hold the payloads of records that are due together", Bytes(LeastBudget)))
	}
	if c.Memory.MaxInFlight > c.Memory.Budget {
		p.add("memory.max_in_flight", c.Memory.MaxInFlight.String(), fmt.Sprintf("want at most memory.budget (%v)", c.Memory.Budget))
	}
	c.checkForward(&p)
	c.checkCommit(&p)
	c.checkProgress(&p)
	c.checkStatus(&p)
	c.checkDelivery(&p)
	c.checkDeadLetters(&p)
	c.checkSchemaRegistry(&p)
	c.checkAccess(&p)
	c.checkConsole(&p)
	if !validAddress(c.HTTP.Listen, true) {
		p.add("http.listen", c.HTTP.Listen, "want host:port, such as 127.0.0.1:8080")
	}
	return p
}

// LeastBudget is the minimum memory.budget: room for an index and a few records of the brokers' default
// maximum size.
const LeastBudget = 8 << 20

// validAddress reports whether s is host:port. If listen is set, the host may be empty and the port may be 0.
func validAddress(s string, listen bool) bool {
	host, port, err := net.SplitHostPort(s)
	if err != nil || strings.ContainsAny(host, " /@") {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if listen {
		return err == nil
	}
	return err == nil && n > 0 && host != ""
}

func (c *Config) checkGroup(p *problems) {
	g := c.Group
	if g.ID == "" || len(g.ID) > 255 || strings.ContainsFunc(g.ID, unprintable) {
		p.add("group.id", g.ID, "want 1 to 255 printable characters")
	}
	if g.InstanceID != "" && !delay.ValidTopic(g.InstanceID) { // Kafka validates instance ids like topic names
		p.add("group.instance_id", g.InstanceID, "want up to 249 letters, digits, dots, underscores or hyphens, or an empty value")
	}
	if g.RebalanceDrain >= g.RebalanceTimeout {
		p.add("group.rebalance_drain", formatDuration(g.RebalanceDrain),
			"want less than group.rebalance_timeout ("+formatDuration(g.RebalanceTimeout)+")")
	}
}

func unprintable(c rune) bool { return c < ' ' || c == 0x7f }

// checkCommit checks that commit.interval is well below the group's timeouts. A process sends records only
// while a recent commit proves that it is still a member of the group.
func (c *Config) checkCommit(p *problems) {
	if format := c.Commit.Format; format != "auto" && format != "" {
		p.add("commit.format", format, "want auto: remove this setting")
	}
	least, name := c.membershipTimeout()
	if c.Commit.Interval > least/3 {
		p.add("commit.interval", formatDuration(c.Commit.Interval),
			fmt.Sprintf("want at most a third of %s (%s)", name, formatDuration(least)))
	}
}

// membershipTimeout returns the shortest timeout after which the group may remove a member, and the key that sets it.
func (c *Config) membershipTimeout() (time.Duration, string) {
	if c.Group.RebalanceTimeout < c.Group.SessionTimeout {
		return c.Group.RebalanceTimeout, "group.rebalance_timeout"
	}
	return c.Group.SessionTimeout, "group.session_timeout"
}

const wantGlob = "want a legal topic name, in which * stands for any number of characters and ? for one"

func (p *problems) checkGlobs(path string, patterns []string) {
	for i, pattern := range patterns {
		if !delay.ValidGlob(pattern) {
			p.add(indexed(path, i), pattern, wantGlob)
		}
	}
}

func indexed(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }
