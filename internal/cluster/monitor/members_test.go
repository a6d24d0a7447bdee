package monitor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
	"delay-scheduler/scheduler"
)

func groupWith(upgraded ...bool) *preflight.Group {
	g := &preflight.Group{}
	for _, u := range upgraded {
		g.Members = append(g.Members, preflight.Member{Subscription: &preflight.Subscription{Upgraded: u}})
	}
	return g
}

func TestMemberVersionsAreRecheckedAfterRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var generation atomic.Int32
		var group atomic.Pointer[preflight.Group]
		m := NewMembers(config.Default(), func() kafka.Status { return kafka.Status{Joined: true, Member: "m", Generation: generation.Load()} })
		upgraded := func() [2]bool { all, known := m.Upgraded(); return [2]bool{all, known} }
		group.Store(groupWith(true))
		require.Equal(t, [2]bool{false, false}, upgraded())
		go m.run(t.Context(), time.Minute, func(context.Context) preflight.Group { return *group.Load() })
		synctest.Wait()
		require.Equal(t, [2]bool{true, true}, upgraded())

		group.Store(&preflight.Group{Members: make([]preflight.Member, 2)}) // rebalancing
		generation.Add(1)
		wait.Sleep(t.Context(), time.Second)
		require.Equal(t, [2]bool{false, false}, upgraded())
		require.Equal(t, 2, m.Size())
		group.Store(groupWith(true, false))
		wait.Sleep(t.Context(), 2*describeGap)
		require.Equal(t, [2]bool{false, true}, upgraded())

		group.Store(groupWith(true, true)) // a static member was upgraded
		wait.Sleep(t.Context(), time.Minute+time.Second)
		require.Equal(t, [2]bool{true, true}, upgraded())
	})
}

func TestCommitFormatV1SettingMarksConsumerGroupNotUpgraded(t *testing.T) {
	c := config.Default()
	c.Commit.Format = "ds1"
	all, known := NewMembers(c, nil).Upgraded()
	require.True(t, known)
	require.False(t, all)
}

func TestMemberOnOlderReleaseDegradesHealthIfCancelsAreUsed(t *testing.T) {
	parts := []scheduler.PartitionStatus{{}}
	m := newGroupMonitor(config.Default(), func() []scheduler.PartitionStatus { return parts }, func() bool { return false }, zap.NewNop())
	m.observeMembers(*groupWith(true, false))
	require.Empty(t, m.troubles())
	parts[0].Lifecycle = true
	m.observeMembers(*groupWith(true, false))
	require.Equal(t, reasonOldMember, m.troubles()[0].Reason)
	m.observeMembers(*groupWith(true, true))
	require.Empty(t, m.troubles())
}
