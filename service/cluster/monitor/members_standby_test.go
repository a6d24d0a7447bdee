package monitor

import (
	"context"
	"strconv"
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

// groupWithOneOwner returns a group in which member "0" has the only partition.
func groupWithOneOwner(size int) preflight.Group {
	g := preflight.Group{State: "Stable"}
	for i := range size {
		g.Members = append(g.Members, preflight.Member{ID: strconv.Itoa(i), Subscription: &preflight.Subscription{Standby: true}})
	}
	g.Members[0].Subscription.Partitions = 1
	return g
}

func TestStandbyDescribesALargerGroupLessOften(t *testing.T) {
	for name, c := range map[string]struct {
		size, claims      int
		limited, differs  bool
		idle, atRebalance int32
	}{
		"a small group":      {size: 3, idle: 30, atRebalance: 1},
		"30 members":         {size: 30, idle: 10},
		"300 members":        {size: 300, idle: 1},
		"a rate limit":       {size: 300, limited: true, idle: 1, atRebalance: 1},
		"an owner":           {size: 300, claims: 1, idle: 30, atRebalance: 1},
		"different settings": {size: 300, differs: true, idle: 30, atRebalance: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			conf := config.Default()
			if c.limited {
				conf.Targets.Limits = []config.TargetLimit{{Topics: []string{"sms"}, Rate: 100}}
			}
			members := groupWithOneOwner(c.size)
			if c.differs {
				members.Members[2].Subscription.Rules = map[string]string{"delivery": "other"}
			}
			var generation, described atomic.Int32
			m := NewMembers(conf, func() group.Status {
				return group.Status{Joined: true, Member: strconv.Itoa(1 - c.claims), Generation: generation.Load(), Claims: c.claims}
			})
			go m.run(t.Context(), 10*time.Second, func(context.Context) preflight.Group {
				described.Add(1)
				return members
			})
			wait.Sleep(t.Context(), 301*time.Second)
			require.Equal(t, 1+c.idle, described.Swap(0), name)
			generation.Add(1)
			m.Refresh()
			synctest.Wait()
			require.Equal(t, c.atRebalance, described.Load(), name)
		})
	}
}

func TestOwnersAreTakenOnlyFromAFinishedAssignment(t *testing.T) {
	st := group.Status{Joined: true, Member: "1"}
	m := NewMembers(config.Default(), func() group.Status { return st })
	owners := func(group preflight.Group) []string {
		m.observe(st, group)
		_, found, _, _ := m.Seats()
		return found
	}
	group := groupWithOneOwner(2)
	group.State = "CompletingRebalance"
	require.Empty(t, owners(group))
	group.State = "Stable"
	require.Equal(t, []string{"0"}, owners(group))
	group.Members[1].Subscription.Standby = false
	require.Empty(t, owners(group), "beside a member that cannot stand by")
}
