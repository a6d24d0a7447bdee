//go:build compat

package compat

import (
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// Release 0.3.0 does not commit while it is idle, so members with group.fast_failover must neither evict it nor wait for it.
func TestFastFailoverLeavesOldMemberAlone(t *testing.T) {
	t.Parallel()
	release := needRelease(t, "0.3.0")
	t.Run("at-least-once", func(t *testing.T) { t.Parallel(); mixWithFastFailover(t, deploy(t, failoverPartitions, ""), release) })
	t.Run("exactly-once", func(t *testing.T) {
		t.Parallel()
		mixWithFastFailover(t, deploy(t, failoverPartitions, "").exactlyOnce(), release)
	})
}

const failoverPartitions = 6

func mixWithFastFailover(t *testing.T, d *deployment, release version) {
	// A rebalance that waited for a share of these timeouts would outlast the test's own.
	d = d.with("group: {", "group: {session_timeout: 10m, rebalance_timeout: 1h, ")
	d = d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", "") // Its partition would make the shares unequal.

	d.pendingIn(failoverPartitions) // keeps each committed offset at 0, so only the commit's metadata prevents repeats
	startNew := func() *server { return d.start(current, "run", "--set", "group.fast_failover=true") }
	old := d.start(release, "run", "--set", "kafka.client_id=old")
	first, second := startNew(), startNew()
	awaitEqualShares(old, first, second)
	want := d.deliver(nil, "mixed", failoverPartitions)
	members := d.memberIDs()

	// The warning comes well after the time at which a member begins to evict.
	for _, s := range []*server{first, second} {
		await(t, "a warning of the old member", true, func() bool { return strings.Contains(s.Output(), "a member runs an older release") })
	}
	require.Equal(t, members, d.memberIDs(), "the members after the old one was idle")
	old.Signal(syscall.SIGSTOP)
	want = append(want, d.wave("frozen", failoverPartitions)...)
	time.Sleep(5 * time.Second) //nolint:forbidigo // the length of the fault
	old.Signal(syscall.SIGCONT)
	d.requireDelivered(d.name, want)
	require.Equal(t, members, d.memberIDs(), "the members after the old one was frozen")

	second.stop()
	awaitEqualShares(old, first)
	third := startNew()
	awaitEqualShares(old, first, third)
	for _, s := range []*server{first, second, third} {
		require.NotContains(t, s.Output(), "evicted a silent member")
	}

	// Roll back after a crash, so that the release reads the commits of running members, not those of a clean stop.
	d.awaitNewCommit()
	first.Kill()
	third.Kill()
	rolledBack := []*server{old, d.start(release, "run"), d.start(release, "run")}
	awaitEqualShares(rolledBack...)
	want = d.deliver(want, "after", failoverPartitions)
	for _, s := range rolledBack {
		require.NotContains(t, s.degraded(), "held")
		s.requireMetadataAccepted()
	}
	for _, s := range rolledBack {
		s.stop()
	}
	d.requireDelivered(d.name, want)
}

// A partition that only a pattern matches commits a placeholder until its first record.
func TestRollbackReadsPlaceholdersWithSignsOfLife(t *testing.T) {
	t.Parallel()
	release := needRelease(t, "0.3.0")
	t.Run("at-least-once", func(t *testing.T) { t.Parallel(); rollBackPlaceholders(t, deploy(t, 2, ""), release) })
	t.Run("exactly-once", func(t *testing.T) { t.Parallel(); rollBackPlaceholders(t, deploy(t, 2, "").exactlyOnce(), release) })
}

func rollBackPlaceholders(t *testing.T, d *deployment, release version) {
	d = d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", "")
	d = d.with("["+d.name+"-delay]", "["+d.name+"*-delay]")
	first := d.start(current, "run", "--set", "group.fast_failover=true")
	second := d.start(current, "run", "--set", "group.fast_failover=true")
	admin := testkafka.Admin(t, d.broker)
	await(t, "placeholders with a sign", 2, func() (signs int) {
		commits, err := admin.FetchOffsets(t.Context(), d.name)
		require.NoError(t, err)
		for _, c := range commits[d.name+"-delay"] {
			if c.Metadata == offset.Candidate && c.LeaderEpoch < -1 {
				signs++
			}
		}
		return signs
	})
	first.Kill()
	second.Kill()

	want := d.wave("first", 2)
	rolledBack := []*server{d.start(release, "run"), d.start(release, "run")}
	d.requireDelivered(d.name, want)
	for _, s := range rolledBack {
		require.NotContains(t, s.degraded(), "held")
		s.requireMetadataAccepted()
	}
}

// awaitEqualShares waits until the members have equal shares of the pending records, of which each partition has one.
func awaitEqualShares(members ...*server) {
	for _, s := range members {
		s.t.Helper()
		await(s.t, "a member's pending records", failoverPartitions/len(members), s.pending)
	}
}

// memberIDs returns the client id of each member id.
func (d *deployment) memberIDs() map[string]string {
	d.t.Helper()
	groups, err := testkafka.Admin(d.t, d.broker).DescribeGroups(d.t.Context(), d.name)
	require.NoError(d.t, err)
	require.NoError(d.t, groups.Error())
	ids := map[string]string{}
	for _, m := range groups[d.name].Members {
		ids[m.MemberID] = m.ClientID
	}
	return ids
}

func (d *deployment) awaitNewCommit() {
	d.t.Helper()
	commits := func() map[int32]testkafka.Commit { return testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay") }
	was := commits()
	await(d.t, "the commits are unchanged", false, func() bool { return maps.Equal(was, commits()) })
}
