//go:build compat

package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/offset"
)

// In these tests two members with group.fast_failover have one partition each, and the first is killed. Its session would
// outlast the test, so the second must have read its signs of life to evict it.

const signedPartitions = 2

// eachFailover runs a test as an upgrade and as a rollback, in each delivery mode.
func eachFailover(t *testing.T, test func(d *deployment, from, to version)) {
	eachSupportedMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		for _, delivery := range []string{"at-least-once", "exactly-once"} {
			t.Run(delivery, func(t *testing.T) {
				t.Parallel()
				d := deploy(t, signedPartitions, "").with("\nsources:", "\ndelivery: "+delivery+"\nsources:")
				d = d.with("group: {", "group: {fast_failover: true, session_timeout: 10m, rebalance_timeout: 1h, ")
				d = d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", "")
				test(d, from, to)
			})
		}
	})
}

// The signs are a padded varint in a source's commit, and trailing spaces in a schedule's.
func TestFastFailoverReadsSpellingsOfOtherVersion(t *testing.T) {
	eachFailover(t, func(d *deployment, from, to version) {
		d = d.withSchedulePartitions(signedPartitions)
		d.pendingIn(signedPartitions) // keeps each committed offset at 0, so only the commit's metadata prevents repeats
		first := d.start(from, "run")
		second := d.start(to, "run")
		awaitShared(first, second, signedPartitions)
		want := d.deliver(nil, "mixed", signedPartitions)
		d.awaitDone(to, len(want)/signedPartitions)
		d.awaitSigns(d.name+"-schedules", d.name+"-schedule", func(c kadm.Offset) bool { return strings.HasSuffix(c.Metadata, " ") })
		d.awaitSigns(d.name, d.name+"-delay", func(c kadm.Offset) bool { return c.Metadata != offset.Variant(c.Metadata, 0) })
		began := func() []any { return []any{d.scheduleCommitOf(0)["began"], d.scheduleCommitOf(1)["began"]} }
		was := began()

		first.Kill()
		d.awaitMembers(d.name, 1)
		d.awaitMembers(d.name+"-schedules", 1)
		d.deliver(want, "after", signedPartitions)
		second.awaitUnheld(signedPartitions)
		d.awaitChanges(d.name+"-schedules", d.name+"-schedule", func(kadm.Offset) bool { return true })
		require.Equal(d.t, was, began(), "a runner that cannot read its commit begins anew")
		second.stop()
	})
}

// A partition that only a pattern matches commits a placeholder until its first record. The signs are in its leader epoch.
func TestFastFailoverReadsPlaceholdersOfOtherVersion(t *testing.T) {
	eachFailover(t, func(d *deployment, from, to version) {
		d = d.with("["+d.name+"-delay]", "["+d.name+"*-delay]")
		first := d.start(from, "run")
		second := d.start(to, "run")
		d.awaitSigns(d.name, d.name+"-delay", func(c kadm.Offset) bool { return c.Metadata == offset.Candidate && c.LeaderEpoch < -1 })

		first.Kill()
		d.deliver(nil, "first", signedPartitions)
		second.awaitUnheld(0)
		second.stop()
	})
}

// awaitDone waits until a version reads so many completed records in each commit.
func (d *deployment) awaitDone(v version, done int) {
	d.t.Helper()
	var want []string
	for p := range signedPartitions {
		want = append(want, fmt.Sprintf("[%d].counted.done = %d", p, done))
	}
	await(d.t, "values that the commits lack", "", func() string {
		return missing(want, d.answer(v, "offsets", "show", "--topic", d.name+"-delay"))
	})
}

// awaitMembers waits until a group is stable with so many members.
func (d *deployment) awaitMembers(group string, members int) {
	d.t.Helper()
	admin := testkafka.Admin(d.t, d.broker)
	await(d.t, "the members of "+group, fmt.Sprint("Stable ", members), func() string {
		groups, err := admin.DescribeGroups(d.t.Context(), group)
		require.NoError(d.t, err)
		return fmt.Sprint(groups[group].State, " ", len(groups[group].Members))
	})
}

// awaitSigns waits until both members give signs of life.
func (d *deployment) awaitSigns(group, topic string, isSign func(kadm.Offset) bool) {
	d.t.Helper()
	d.awaitMembers(group, signedPartitions)
	d.awaitChanges(group, topic, isSign)
}

// awaitChanges waits until each partition has had several commits that match.
func (d *deployment) awaitChanges(group, topic string, match func(kadm.Offset) bool) {
	d.t.Helper()
	const several = 5 // A member is evicted only if its peer has seen it commit since the last rebalance.
	admin := testkafka.Admin(d.t, d.broker)
	last := map[int32]kadm.Offset{}
	changes := map[int32]int{}
	await(d.t, "the commits of "+topic+" keep changing", true, func() bool {
		commits, err := admin.FetchOffsets(d.t.Context(), group)
		require.NoError(d.t, err)
		for p, c := range commits[topic] {
			if match(c.Offset) && c.Offset != last[p] {
				changes[p]++
			}
			last[p] = c.Offset
		}
		return min(changes[0], changes[1]) >= several
	})
}
