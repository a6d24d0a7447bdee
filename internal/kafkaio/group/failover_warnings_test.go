package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// warnings returns the message and the fields of each warning that the member has logged.
func (m *simMember) warnings() (all []string) {
	for _, entry := range m.logs.FilterLevelExact(zap.WarnLevel).All() {
		all = append(all, fmt.Sprint(entry.Message, entry.ContextMap()))
	}
	return all
}

func (m *simMember) requireOneWarning(parts ...string) {
	m.g.t.Helper()
	warnings := m.warnings()
	require.Len(m.g.t, warnings, 1)
	for _, part := range parts {
		require.Contains(m.g.t, warnings[0], part)
	}
}

func (g *simGroup) failReads(err error) { g.change(func() { g.readErr = err }) }

func TestMemberWarnsOfAPeerThatItCouldNotEvict(t *testing.T) {
	for reason, change := range map[string]func(a, b, c *simMember){
		"lacks group.fast_failover": func(_, _, c *simMember) { c.announced = "" },
		"group.instance_id":         func(_, _, c *simMember) { c.announced = mayAwait },
		"has not committed":         func(_, _, c *simMember) { c.metadata = "" },
		"commit.metadata_limit":     func(_, _, c *simMember) { c.metadata = "fixed" },
		"sources":                   func(_, _, c *simMember) { c.partition.Topic = "hidden-delay" },
	} {
		simulate(t, reason, func(g *simGroup) {
			a, _, _ := g.start(fast, change)
			require.Empty(g.t, a.warnings())
			pass(2 * time.Minute)
			a.requireOneWarning("group.session_timeout", reason, "c at host")
		})
	}
}

func TestMemberWarnsOfStandbysThatWouldNotEvictIt(t *testing.T) {
	simulate(t, "they lack the setting", func(g *simGroup) {
		a, _, _ := g.start(fast, func(_, b, c *simMember) {
			for _, m := range []*simMember{b, c} {
				m.fast = false
				m.announced = mayAwait
				m.standby = true
				m.metadata = ""
			}
		})
		pass(2 * time.Minute)
		a.requireOneWarning("lacks group.fast_failover", "b at host", "c at host")
	})
}

func TestMemberWarnsWhileItCouldEvictNobody(t *testing.T) {
	simulate(t, "it cannot read the group", func(g *simGroup) {
		a, _, _ := g.start(fast)
		g.failReads(errOutage)
		pass(2 * time.Minute)
		a.requireOneWarning("read the group", errOutage.Error())

		g.failReads(nil)
		pass(steadyFor + time.Second)
		require.Equal(g.t, 1, a.logs.FilterMessageSnippet("no longer").Len())
		g.failReads(errOutage)
		pass(time.Minute)
		require.Len(g.t, a.warnings(), 2)
	})
	simulate(t, "some of its reads fail", func(g *simGroup) {
		a, _, _ := g.start(fast)
		for range 20 {
			g.failReads(errOutage)
			pass(2 * pollFast)
			g.failReads(nil)
			pass(steadyFor / 2)
		}
		a.requireOneWarning("read the group", errOutage.Error())
	})
	simulate(t, "it cannot commit", func(g *simGroup) {
		a, _, _ := g.start(fast, func(a, _, _ *simMember) { a.metadata = "" })
		pass(2 * time.Minute)
		a.requireOneWarning("own commits")
	})
	simulate(t, "it is the only member", func(g *simGroup) {
		a := &simMember{g: g, id: "a", announced: mayEvict, fast: true}
		g.members[a.id] = a.description()
		a.run()
		pass(steadyFor)
		require.Empty(g.t, a.warnings())
		pass(2 * time.Minute)
		a.requireOneWarning("no other member")
		a.learn()
		requireJoinedWithin(g.t, 0, a)
	})
}

func TestMemberWarnsAtOnceOfASilentPeerThatItDoesNotEvict(t *testing.T) {
	simulate(t, "a broker has crashed", func(g *simGroup) {
		a, _, c := g.start(fast, exact)
		g.change(func() { g.brokerDown = true })
		c.die()
		pass(steadyFor)
		a.requireOneWarning("not evicting", "c at host", errOutage.Error())
	})
	simulate(t, "each time that it falls silent after a failed read", func(g *simGroup) {
		a, _, c := g.start(fast)
		for i := range 2 {
			g.failReads(errOutage)
			pass(2 * pollFast)
			g.failReads(nil)
			c.setMute(true)
			pass(2 * EvictedAfter)
			c.setMute(false)
			pass(time.Minute)
			require.Len(g.t, a.warnings(), i+1)
		}
	})
}

func TestMemberDoesNotWarnWithoutCause(t *testing.T) {
	for name, change := range map[string]func(a, b, c *simMember){
		"at-least-once":            fast,
		"exactly-once":             exact,
		"a peer has no partitions": peersThatCannotSign["it has no partitions"],
		"it has no partitions": func(a, _, _ *simMember) {
			a.standby = true
			a.metadata = ""
		},
		"two members of another service watch each other": func(_, b, c *simMember) {
			b.partition.Topic = "hidden-delay"
			c.partition.Topic = "hidden-delay"
		},
		"fast failover is off": func(a, _, c *simMember) {
			a.fast = false
			c.announced = ""
		},
	} {
		simulate(t, name, func(g *simGroup) {
			a, _, _ := g.start(fast, change)
			pass(time.Minute)
			g.failReads(errOutage) // A short outage is no cause.
			pass(5 * time.Second)
			g.failReads(nil)
			pass(time.Minute)
			require.Empty(g.t, a.warnings())
		})
	}
}
