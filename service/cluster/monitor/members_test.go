package monitor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/service/cluster/preflight"
)

func groupWith(upgraded ...bool) *preflight.Group {
	g := &preflight.Group{}
	for _, u := range upgraded {
		g.Members = append(g.Members, preflight.Member{Subscription: &preflight.Subscription{Upgraded: u, Progress: u}})
	}
	return g
}

func TestMembersAreDescribedAgainAfterRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var generation atomic.Int32
		var described atomic.Pointer[preflight.Group]
		c := config.Default()
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{"sms"}, Rate: 100}}
		m := NewMembers(c, func() group.Status { return group.Status{Joined: true, Member: "m", Generation: generation.Load()} })
		describe := func(ids ...string) {
			g := &preflight.Group{}
			for _, id := range ids {
				g.Members = append(g.Members, preflight.Member{ID: id, Subscription: &preflight.Subscription{Limited: []string{"sms"}, LimitedKnown: true}})
			}
			described.Store(g)
		}
		seats := func() []string {
			names, _, _, _ := m.Seats()
			return names
		}
		describe("m")
		require.Empty(t, seats())
		go m.run(t.Context(), time.Minute, func(context.Context) preflight.Group { return *described.Load() })
		synctest.Wait()
		require.Equal(t, []string{"m"}, seats())

		described.Store(&preflight.Group{Members: make([]preflight.Member, 2)}) // rebalancing
		generation.Add(1)
		wait.Sleep(t.Context(), time.Second)
		require.Empty(t, seats())
		require.Equal(t, 2, m.Size())
		describe("m", "n")
		wait.Sleep(t.Context(), 2*describeGap)
		require.Equal(t, []string{"m", "n"}, seats())

		describe("m", "o") // a static member has restarted
		wait.Sleep(t.Context(), time.Minute+time.Second)
		require.Equal(t, []string{"m", "o"}, seats())
	})
}

func TestMemberThatAnnouncesNothingDegradesHealth(t *testing.T) {
	m := newGroupMonitor(config.Default(), nil)
	m.observeMembers(*groupWith(true, false))
	require.Equal(t, reasonOldMember, m.troubles()[0].Reason)
	m.observeMembers(*groupWith(true, true))
	require.Empty(t, m.troubles())
}

func TestPartitionsWithoutOwnerDegradeHealth(t *testing.T) {
	type counts = map[string]int
	group := func(state string, seen, assigned counts) preflight.Group {
		return preflight.Group{State: state, Members: []preflight.Member{
			{ID: "leader", Subscription: &preflight.Subscription{Topics: []string{"a"}, Assigned: counts{"a": 1}}},
			{ID: "second", Subscription: &preflight.Subscription{Topics: []string{"a", "b"}, Seen: seen, Assigned: assigned}},
		}}
	}
	for name, c := range map[string]struct {
		group preflight.Group
		want  string
	}{
		"none assigned":            {group("Stable", counts{"a": 1, "b": 3}, nil), `member "second" at  subscribes to b, but no member owns 3 of its 3 partitions`},
		"some assigned":            {group("Stable", counts{"a": 1, "b": 3}, counts{"b": 2}), "no member owns 1 of its 3 partitions"},
		"an old member's topic":    {group("Stable", nil, nil), "no member owns any of its partitions"},
		"all assigned":             {group("Stable", counts{"a": 2, "b": 3}, counts{"a": 1, "b": 3}), ""},
		"an old member's assigned": {group("Stable", nil, counts{"b": 1}), ""},
		"not assigned yet":         {group("CompletingRebalance", counts{"a": 1, "b": 3}, nil), ""},
	} {
		var m unassignedMonitor
		now := time.Now()
		m.observe(c.group, now)
		require.Empty(t, m.troubles(), "%s: a restarted static member is about to rejoin", name)
		m.observe(c.group, now.Add(unassignedGrace))
		m.observe(preflight.Group{State: "PreparingRebalance", Members: make([]preflight.Member, 2)}, now.Add(time.Minute))
		if c.want == "" {
			require.Empty(t, m.troubles(), name)
			continue
		}
		require.Len(t, m.troubles(), 1, name)
		require.Contains(t, m.troubles()[0].Detail, c.want)
		m.observe(group("Stable", nil, counts{"b": 3}), now.Add(time.Hour))
		require.Empty(t, m.troubles(), name)
	}
}

func TestStaticMemberThatRestartsWithOtherLimitsIsNoticedBeforeItSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config.Default()
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{"sms"}, Rate: 100}}
		m := NewMembers(c, func() group.Status { return group.Status{Joined: true, Member: "a"} })
		var other atomic.Pointer[preflight.Subscription]
		other.Store(&preflight.Subscription{}) // has limits, but does not announce their patterns
		own := &preflight.Subscription{Limited: []string{"sms"}, LimitedKnown: true}
		go m.run(t.Context(), time.Minute, func(context.Context) preflight.Group {
			return preflight.Group{Members: []preflight.Member{{ID: "a", Subscription: own}, {ID: "b", Subscription: other.Load()}}}
		})
		seats := func() []string {
			wait.Sleep(t.Context(), seatsInterval+time.Millisecond)
			names, _, _, _ := m.Seats()
			return names
		}
		require.Equal(t, []string{"a", "b"}, seats())
		other.Store(&preflight.Subscription{Limited: []string{"mail"}, LimitedKnown: true})
		require.Equal(t, []string{"a"}, seats())
		other.Store(own)
		require.Equal(t, []string{"a", "b"}, seats())
	})
}
