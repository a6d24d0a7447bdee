package alerts

import (
	"fmt"
	"strings"
	"testing"

	"delay-scheduler/internal/testing/testkafka"
)

func TestRolloutDoesNotAlertButRestartLoopDoes(t *testing.T) {
	t.Parallel()
	s := newService(newTimeline(t), testkafka.Need(t), "")
	var members [7]server // The first new pod sees 14 rebalances.
	for i := range members {
		members[i] = s.start(fmt.Sprint("old-", i), "run")
	}
	leave := func(member server) {
		before, _ := members[0].sum("rebalances_total")
		member.stop()
		members[0].awaitSum("rebalances_total", before+1)
		s.pass(1)
	}
	s.pass(36)
	for i, old := range members {
		members[i] = s.start(fmt.Sprint("new-", i), "run")
		leave(old)
	}
	members[0].awaitSum("rebalances_total", 11)
	s.pass(40)
	s.fired()

	for range 6 {
		leave(members[1])
		members[1] = s.start("new-1", "run")
		s.pass(2)
	}
	s.firing(alert("Rebalancing"), alert("Restarting"))
	s.verify()
}

// model is a group that is too large to run. Every join and every leave is a rebalance of its own, which is the worst case.
type model struct {
	*timeline
	generation int
}

func (m *model) join(instance string) {
	before := m.generation
	m.generation++
	m.add(instance, func() string {
		return fmt.Sprintf("%s 0\ndelay_scheduler_budget_limit_bytes 1\ndelay_scheduler_rebalances_total %d\n", startTime, m.generation-before)
	})
}

func (m *model) leave(instance string) {
	m.generation++
	delete(m.pods, instance)
}

// roll replaces the first n pods. With equal names they restart in place, as in a StatefulSet.
func (m *model) roll(from, to string, n, perMinute int) {
	for i := range n {
		m.leave(fmt.Sprint(from, i))
		m.join(fmt.Sprint(to, i))
		if i%perMinute == 0 {
			m.pass(1)
		}
	}
}

func TestRebalancingAlertInLargeGroups(t *testing.T) {
	if testing.Short() {
		t.Skip("runs promtool for seconds")
	}
	t.Parallel()
	for _, c := range []struct {
		name  string
		pods  int
		fires bool
		run   func(m *model)
	}{
		{"fast rollout", 100, false, func(m *model) { m.roll("a", "b", 100, 25) }},
		{"rollout of an hour", 300, false, func(m *model) { m.roll("a", "b", 300, 5) }},
		{"rollout in place", 100, false, func(m *model) { m.roll("a", "a", 100, 5) }},
		{"rollback halfway", 30, false, func(m *model) {
			m.roll("a", "b", 15, 5)
			m.roll("b", "c", 15, 5)
		}},
		{"rollback in place", 30, false, func(m *model) {
			m.roll("a", "a", 15, 5)
			m.roll("a", "a", 15, 5)
		}},
		{"scaling down", 30, false, func(m *model) {
			for i := range 25 {
				m.leave(fmt.Sprint("a", i))
			}
		}},
		{"rebalances that go on after a rollout", 30, true, func(m *model) {
			m.roll("a", "b", 30, 10)
			for range 19 {
				m.generation++
				m.pass(2)
			}
		}},
		{"crash loop at the longest backoff", 100, true, func(m *model) {
			for range 7 {
				m.pass(4)
				m.roll("a", "a", 1, 1)
			}
		}},
		{"crash loop under new names", 30, true, func(m *model) {
			for i := range 8 {
				m.leave(fmt.Sprint("b", i))
				m.join(fmt.Sprint("b", i+1))
				m.pass(2)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := &model{timeline: newTimeline(t)}
			// promtool loads at most 10,000 samples. With one scrape a minute, the longer step leaves none out.
			m.rules = strings.ReplaceAll(m.rules, ":10s]", ":1m]")
			for i := range c.pods {
				m.join(fmt.Sprint("a", i))
			}
			m.pass(36)
			c.run(m)
			if c.fires {
				m.firing(alert("Rebalancing"))
			} else {
				m.pass(40)
				m.fired()
			}
			m.verify()
		})
	}
}
