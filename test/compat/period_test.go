//go:build compat

package compat

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// usesPeriods reports whether v's commits say when it sends, and whether it searches the targets for those of a crashed owner.
func (v version) usesPeriods() bool { return v.rank > rankOf("1.2.0") }

// withShortSession lets a group notice a kill soon. Its commits are small, so that scattered records need progress records.
func (d *deployment) withShortSession() *deployment {
	d.t.Helper()
	return d.with("group: {id: "+d.name, "group: {id: "+d.name+", session_timeout: 6s").with("\nsources:", "\ncommit: {metadata_limit: 700}\nsources:")
}

// awaitPeriods waits until at least n commits of the delay topic have a period.
func (d *deployment) awaitPeriods(n int) {
	d.t.Helper()
	await(d.t, "commits have a period", true, func() bool {
		found := 0
		for _, c := range testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay") {
			if _, periods := offset.CutPeriods(c.Metadata); len(periods) > 0 {
				found++
			}
		}
		return found >= n
	})
}

// awaitRepeats waits until the target has all values, and the members have no other due record. It returns how many records repeat one of them.
func (d *deployment) awaitRepeats(want []string, pending int, members ...*server) (repeats int) {
	d.t.Helper()
	await(d.t, "lost records", "", func() string { return missing(want, values(d.committedRecords(d.name))) })
	await(d.t, "pending records", pending, func() (n int) {
		for _, s := range members {
			n += s.pending()
		}
		return n
	})
	want = slices.Sorted(slices.Values(want))
	for _, value := range values(d.committedRecords(d.name)) {
		if _, found := slices.BinarySearch(want, value); found {
			repeats++
		}
	}
	return repeats - len(want)
}

// requireCommitsUsed requires that a member has continued from every commit, which it would not from a damaged one.
func (s *server) requireCommitsUsed() {
	s.t.Helper()
	s.awaitProgress("exact")
	require.NotContains(s.t, s.degraded(), "held")
	require.NotContains(s.t, s.Output(), "damaged")
	s.requireMetadataAccepted()
}

// In each step one of two members ends under load, the other takes its partitions, and a new one joins.
func TestKillsDuringUpgradeAndRollbackLoseNothing(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const partitions = 4
		d := deploy(t, partitions, "").withShortSession()
		due, pending := d.scatter(later, later) // Two commits link to progress records, and two do not.
		versions := []version{release, release}
		members := []*server{d.start(release, "run"), d.start(release, "run")}
		d.requireDelivered(d.name, due)

		for i, step := range []struct {
			member int
			killed bool
			next   version
		}{
			{0, false, current}, {0, true, current}, {1, true, current}, {0, true, current}, {1, true, current}, // the upgrade
			{0, false, release}, {1, true, release}, // the rollback
		} {
			ending, heir := versions[step.member], versions[1-step.member]
			stopLoad := d.load(fmt.Sprint("step-", i), partitions)
			d.awaitWork(2)
			if ending.usesPeriods() {
				d.awaitPeriods(1)
			}
			members[step.member].requireCommitsUsed()
			if step.killed {
				members[step.member].Kill()
			} else {
				members[step.member].stop()
			}
			d.awaitWork(1)
			members[1-step.member].requireCommitsUsed()
			versions[step.member] = step.next
			members[step.member] = d.start(step.next, "run")
			d.awaitWork(2)

			repeats := d.awaitRepeats(stopLoad(), len(pending), members...)
			t.Logf("step %d: %s follows %s (killed: %t), and repeats %d records", i, heir.name, ending.name, step.killed, repeats)
			if !step.killed || ending.usesPeriods() && heir.usesPeriods() {
				require.Zero(t, repeats, "step %d", i)
			}
			await(t, "the release's status has every report", true, func() bool {
				answer, _ := d.try(release, "status", "-o", "json") // It exits with 1, because a kill makes records late.
				return decode[struct{ Complete bool }](t, answer).Complete
			})
		}
		require.Zero(t, d.awaitRepeats(due, len(pending), members...))
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// changingAnswer matches the values of an answer that depend on its time, on the length of a commit, or on other tests' topics.
var changingAnswer = regexp.MustCompile(`^\S*(characters|_seconds|\.at|\.time) = |^(len\()?\.gaps|^\{forgotten_topic `)

// Of the two commits that a crash leaves, one links to progress records.
func TestCommandsPassOverThePeriodsOfACrash(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const partitions = 2
		d := deploy(t, partitions, "").withShortSession()
		want, pending := d.scatter(later)
		s := d.start(current, "run")
		stopLoad := d.load("load", partitions)
		d.awaitRecords(1)
		d.awaitWork(1)
		d.awaitPeriods(partitions)
		s.Kill()
		want = append(want, stopLoad()...)
		admin := testkafka.Admin(t, d.broker)
		await(t, "the group", "Empty", func() string {
			groups, err := admin.DescribeGroups(t.Context(), d.name)
			require.NoError(t, err)
			return groups[d.name].State
		})
		crashed, err := admin.FetchOffsets(t.Context(), d.name)
		require.NoError(t, err)
		var plain kadm.Offsets
		crashed.Each(func(c kadm.OffsetResponse) {
			c.Metadata, _ = offset.CutPeriods(c.Metadata)
			plain.Add(c.Offset)
		})

		renamed := d.with("group: {id: "+d.name, "group: {id: "+d.name+"-new")
		answers := func(v version, commits kadm.Offsets) (facts []string) {
			require.NoError(t, admin.CommitAllOffsets(t.Context(), d.name, commits))
			facts = slices.Concat(
				d.answer(v, "offsets", "show"), d.answer(v, "pending", "list", "--limit", "5000"),
				d.answer(v, "history", "load-0"), d.answer(v, "history", want[len(want)-1]), d.answer(v, "history", pending[0]),
				renamed.answer(v, "offsets", "copy", "--from-group", d.name, "--dry-run"),
			)
			for _, f := range decode[[]struct{ ID, Severity, Subject string }](t, d.cli(v, "check", "-o", "json")) {
				facts = append(facts, fmt.Sprint(f))
			}
			return slices.DeleteFunc(facts, changingAnswer.MatchString)
		}
		for _, v := range []version{release, current} {
			without, with := answers(v, plain), answers(v, crashed.Offsets())
			require.Contains(t, with, `[0].progress = "exact"`)
			require.Empty(t, missing(without, with)+missing(with, without), v.name)
		}

		renamed.cli(current, "offsets", "copy", "--from-group", d.name, "--yes")
		s = renamed.start(current, "run")
		repeats := d.awaitRepeats(want, len(pending), s)
		require.Less(t, repeats, 1000, "only the load's last seconds can repeat")
		s.requireCommitsUsed()
		s.stop()
		d.requireDelivered(d.name+"-dlq", nil)
	})
}
