//go:build compat

package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// In these tests two members with group.fast_failover have one partition each, and give signs of life in their commits.

const signedPartitions = 2

// withFastFailover runs a test in each delivery mode.
func withFastFailover(t *testing.T, from version, test func(d *deployment)) {
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			d := from.deploy(t, signedPartitions, "").with("\nsources:", "\ndelivery: "+delivery+"\nsources:")
			d = d.with("group: {", "group: {fast_failover: true, session_timeout: 10m, rebalance_timeout: 1h, ")
			test(d.with("  - {topics: ["+d.name+"-retry], retry: {}}\n", ""))
		})
	}
}

// eachFailover runs a test of a mixed group as an upgrade from the last release and as a rollback to it. The test kills the first
// member. Its session would outlast the test, so the second must have read its signs of life to evict it.
func eachFailover(t *testing.T, test func(d *deployment, from, to version)) {
	eachMove(t, lastRelease, func(t *testing.T, from, to version) {
		withFastFailover(t, from, func(d *deployment) { test(d, from, to) })
	})
}

func isSignedSchedule(c kadm.Offset) bool { return strings.HasSuffix(c.Metadata, " ") }

func isSignedSource(c kadm.Offset) bool { return c.Metadata != offset.Variant(c.Metadata, 0) }

func isSignedPlaceholder(c kadm.Offset) bool {
	return c.Metadata == offset.Candidate && c.LeaderEpoch < -1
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
		d.awaitSigns(d.name+"-schedules", d.name+"-schedule", isSignedSchedule)
		d.awaitSigns(d.name, d.name+"-delay", isSignedSource)
		was := d.schedulesBegan()

		first.Kill()
		d.awaitMembers(d.name, 1)
		d.awaitMembers(d.name+"-schedules", 1)
		d.deliver(want, "after", signedPartitions)
		second.awaitUnheld(signedPartitions)
		d.awaitChanges(d.name+"-schedules", d.name+"-schedule", func(kadm.Offset) bool { return true })
		require.Equal(d.t, was, d.schedulesBegan(), "a runner that cannot read its commit begins anew")
		second.stop()
	})
}

// A partition that only a pattern matches commits a placeholder until its first record. The signs are in its leader epoch.
func TestFastFailoverReadsPlaceholdersOfOtherVersion(t *testing.T) {
	eachFailover(t, func(d *deployment, from, to version) {
		d = d.with("["+d.name+"-delay]", "["+d.name+"*-delay]")
		first := d.start(from, "run")
		second := d.start(to, "run")
		d.awaitSigns(d.name, d.name+"-delay", isSignedPlaceholder)

		first.Kill()
		d.deliver(nil, "first", signedPartitions)
		second.awaitUnheld(0)
		second.stop()
	})
}

// A crash leaves the signs in the commits, where the next version finds them.
func TestCommitsWithSignsOfLifeSurviveUpgrade(t *testing.T) {
	eachRelease(t, since("0.4.0"), func(t *testing.T, release version) {
		withFastFailover(t, release, func(d *deployment) {
			d = d.withSchedulePartitions(signedPartitions)
			var want []string
			var was []any
			d.stored(release, func() {
				d.pendingIn(signedPartitions) // keeps each committed offset at 0, so only the commit's metadata prevents repeats
				first := d.start(release, "run")
				second := d.start(release, "run")
				awaitShared(first, second, signedPartitions)
				want = d.deliver(nil, "before", signedPartitions)
				d.awaitDone(current, len(want)/signedPartitions)
				restoreSchedules := d.saveSigns(d.name+"-schedules", d.name+"-schedule", isSignedSchedule)
				restoreSources := d.saveSigns(d.name, d.name+"-delay", isSignedSource)
				was = d.schedulesBegan()
				first.stop()
				second.stop()
				restoreSchedules()
				restoreSources()
			}, &want, &was)

			s := d.start(current, "run")
			d.deliver(want, "after", signedPartitions)
			s.awaitUnheld(signedPartitions)
			d.awaitMembers(d.name+"-schedules", 1)
			d.awaitChanges(d.name+"-schedules", d.name+"-schedule", func(kadm.Offset) bool { return true })
			require.Equal(d.t, was, d.schedulesBegan(), "a runner that cannot read its commit begins anew")
			s.stop()
		})
	})
}

func TestPlaceholdersWithSignsOfLifeSurviveUpgrade(t *testing.T) {
	eachRelease(t, since("0.4.0"), func(t *testing.T, release version) {
		withFastFailover(t, release, func(d *deployment) {
			d = d.with("["+d.name+"-delay]", "["+d.name+"*-delay]")
			d.stored(release, func() {
				first := d.start(release, "run")
				second := d.start(release, "run")
				restore := d.saveSigns(d.name, d.name+"-delay", isSignedPlaceholder)
				first.stop()
				second.stop()
				restore()
			})

			want := d.wave("first", signedPartitions)
			s := d.start(current, "run")
			d.requireDelivered(d.name, want)
			s.awaitUnheld(0)
			s.stop()
		})
	})
}

// saveSigns waits for a commit with a sign in each partition. Once the members have stopped, restore commits those again, as if
// the members had crashed then. After a real crash, the last commit could be one without a sign.
func (d *deployment) saveSigns(group, topic string, isSign func(kadm.Offset) bool) (restore func()) {
	d.t.Helper()
	admin := testkafka.Admin(d.t, d.broker)
	signed := map[int32]kadm.Offset{}
	await(d.t, "partitions of "+topic+" with a sign", signedPartitions, func() int {
		commits, err := admin.FetchOffsets(d.t.Context(), group)
		require.NoError(d.t, err)
		for p, c := range commits[topic] {
			if isSign(c.Offset) {
				signed[p] = c.Offset
			}
		}
		return len(signed)
	})
	return func() {
		d.t.Helper()
		require.NoError(d.t, admin.CommitAllOffsets(d.t.Context(), group, kadm.Offsets{topic: signed}))
	}
}

func (d *deployment) schedulesBegan() []any {
	d.t.Helper()
	return []any{d.scheduleCommitOf(0)["began"], d.scheduleCommitOf(1)["began"]}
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
