package monitor

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/preflight"
)

func TestLastingConfigMismatchDegradesHealth(t *testing.T) {
	group := func(digests ...string) (g preflight.Group) {
		for _, d := range digests {
			g.Members = append(g.Members, preflight.Member{Subscription: &preflight.Subscription{Topics: []string{"a"}, Rules: map[string]string{"k": d}, Release: d, Upgraded: true}})
		}
		return g
	}
	rebalancing := preflight.Group{Members: []preflight.Member{{}}}
	synctest.Test(t, func(t *testing.T) {
		m := newGroupMonitor(config.Default(), func() []scheduler.PartitionStatus { return nil })
		for i, step := range []struct {
			group    preflight.Group
			troubles int
		}{
			{group("old", "new"), 0},
			{group("old", "new"), 0},
			{group("new", "new"), 0},
			{group("a", "b"), 0},
			{rebalancing, 0},
			{group("a", "b"), 1},
			{preflight.Group{Err: "timeout"}, 1},
			{group("a"), 0},
		} {
			m.observeMembers(step.group)
			require.Len(t, m.troubles(), step.troubles, "step %d", i)
			wait.Sleep(t.Context(), mismatchGrace/2)
		}
	})
}

func TestIncompleteSearchDecidesOnlyOnGroupsThatItExamined(t *testing.T) {
	topics := []string{"a-delay"}
	running := func(id string) preflight.OtherGroup {
		return preflight.OtherGroup{ID: id, Topics: topics, Reading: topics}
	}
	m := newGroupMonitor(config.Default(), nil)
	after := func(err string, found ...preflight.OtherGroup) []string {
		m.observeOthers(&preflight.GroupSearch{Found: found, Err: err})
		return subjects(m.troubles())
	}
	require.ElementsMatch(t, []string{"a", "b"}, after("", running("a"), running("b")))
	require.ElementsMatch(t, []string{"a", "b"}, after("timeout", running("a")))
	require.Equal(t, []string{"b"}, after("timeout", preflight.OtherGroup{ID: "a", Topics: topics}))
	require.Equal(t, []string{"b"}, after("", preflight.OtherGroup{ID: "b", Topics: topics, Err: "timeout"}))
	require.Empty(t, after(""))
}

func TestSearchForOtherGroupsCoversOnlyTopicsThatAreRead(t *testing.T) {
	sample := sampleRead([]scheduler.PartitionStatus{
		{Topic: "read"},
		{Topic: "rebuilding", Rebuilding: true, RebuildRecords: 1},
		{Topic: "awaiting-lookups", Rebuilding: true},
		{Topic: "left", Phase: "left_alone"},
	})
	require.Equal(t, map[string][]int32{"read": {0}, "rebuilding": {0}}, sample)
}
