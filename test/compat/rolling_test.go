//go:build compat

package compat

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUpgradeFromLastReleaseDeliversEachRecordOnce(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) { roll(t, release, current) })
}

func TestRollbackToLastReleaseDeliversEachRecordOnce(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) { roll(t, current, release) })
}

// roll replaces a member by one of another version, with a backlog behind a pause and a running schedule.
func roll(t *testing.T, from, to version) {
	const partitions = 3 // With the retry partition, each member gets two.
	d := deploy(t, partitions, "").with("\nsources:", smallCommits).exactlyOnce().withSchedules()
	paused := d.name + "-paused"
	d.broker.CreateTopic(paused, 1, nil)
	d.cli(from, "targets", "pause", paused)
	ticks := d.setTick(from, "all")
	want, backlog := d.scatter(paused, paused, paused)
	first := d.start(from, "run")
	d.requireDelivered(d.name, want)
	d.awaitRecords(partitions)
	d.requireEveryTick(ticks)

	second := d.start(to, "run")
	await(t, "the second member has a delay partition", true, func() bool { return second.pending() > 0 })
	first.awaitProgress("exact")
	second.awaitProgress("exact")
	want = d.deliver(want, "mixed", partitions)
	first.requireMetadataAccepted()

	first.stop()
	want = d.deliver(want, "after", partitions)
	d.requireEveryTick(ticks)
	d.requireDelivered(paused, nil)
	d.changeTarget(to, 1, "resume", paused)
	d.requireDelivered(paused, backlog)
	require.NotContains(t, second.degraded(), "held")
	second.requireMetadataAccepted()
	second.stop()
	d.requireDelivered(d.name, want)
	d.requireDelivered(d.name+"-dlq", nil)
}

// changingFacts matches the values of /v1/group that depend on the time of the request, and texts that may be reworded. The due
// ranges have one step more than in 1.0.0, so only their totals are compared.
var changingFacts = regexp.MustCompile(`^\.time |_seconds |\.last_minute\.|\.due\.\w+\.(start|counts)|\.(title|text|summary|remedy) `)

// Each member knows the other's partitions only from its status reports.
func TestMixedVersionGroupSharesStatusReports(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const partitions = 4
		d := deploy(t, partitions, "")
		d.cli(release, "targets", "pause", d.name)
		pending := len(d.pendingIn(partitions))
		limited := len(d.wave("paused", partitions))
		old := d.start(release, "run")
		d.awaitStored("status", `^\{"v":1,`)
		s := d.start(current, "run")
		awaitShared(old, s, pending+limited)

		view := func(member *server) []string {
			facts := contents("", decode[any](t, member.get("/v1/group")))
			return slices.DeleteFunc(facts, changingFacts.MatchString)
		}
		want := []string{
			".complete = true", `.members[0].state = "reporting"`, `.members[1].state = "reporting"`, ".targets[0].paused = true",
			fmt.Sprint(".totals.pending = ", pending+limited), fmt.Sprint(".totals.limited = ", limited), fmt.Sprint(".due.day.total = ", pending),
		}
		await(t, "values that either member's view lacks", "", func() string {
			was := view(old)
			return missing(want, was) + missing(was, view(s))
		})
	})
}
