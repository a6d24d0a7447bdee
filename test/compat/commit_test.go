//go:build compat

package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (s *server) requireMetadataAccepted() {
	s.t.Helper()
	require.Contains(s.t, s.get("/metrics"), "\ndelay_scheduler_commit_metadata_refused_total 0\n")
}

// answer runs a command and lists the values in its JSON output, except the timestamp.
func (d *deployment) answer(v version, args ...string) []string {
	d.t.Helper()
	return d.recall(v, strings.Join(args, " "), func() []string {
		facts := contents("", decode[any](d.t, d.cli(v, append(args, "-o", "json")...)))
		return slices.DeleteFunc(facts, func(fact string) bool { return strings.HasPrefix(fact, ".basis.at ") })
	})
}

// requireSameAnswer requires that the current version's JSON output for a command has every value that the release
// prints. It returns the release's values.
func (d *deployment) requireSameAnswer(release version, args ...string) []string {
	d.t.Helper()
	was := d.answer(release, args...)
	requireKept(d.t, was, d.answer(current, args...))
	return was
}

// predictionFields matches the JSON fields of predicted progress, which the current version omits for exact progress.
var predictionFields = regexp.MustCompile(`^(len\()?\[\d+\]\.(encoding|lanes|pending_exceptions)\b`)

// requireSameCommit requires that both versions decode the delay topic's commits alike.
func (d *deployment) requireSameCommit(release version) []string {
	d.t.Helper()
	args := []string{"offsets", "show", "--topic", d.name + "-delay"}
	was := d.answer(release, args...)
	if d.commits(exact) > 0 {
		was = slices.DeleteFunc(slices.Clone(was), predictionFields.MatchString)
	}
	requireKept(d.t, was, d.answer(current, args...))
	return was
}

// The commit under test describes a hold, completed records above a pending one, and a target with overdue records.
func TestCommitsSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.1.0"), moveCommit)
}

func moveCommit(t *testing.T, from, to version) {
	d := from.deploy(t, 1, "")
	absent := d.name + "-absent"
	var held, want []string
	d.stored(from, func() {
		for i := range 3 {
			r := d.delayed(0, fmt.Sprint("held-", i), time.Hour)
			r.Timestamp = time.Now().AddDate(0, 0, -30) // older than the broker keeps commits
			held = append(held, d.produce(r)...)
		}
		s := d.start(from, "run")
		s.awaitHold(true)
		d.produce(d.delayed(0, "pending", time.Hour), d.waiting(0, "waiting", absent))
		want = d.wave("before", 1)
		d.requireDelivered(d.name, want)
		s.stop()
	}, &held, &want)

	shown := d.requireSameCommit(older(from, to))
	require.Subset(t, shown, []string{"[0].committed = 0", "[0].held.below = 3", "[0].counted.pending = 5", "[0].counted.done = 100"})

	d.broker.CreateTopic(absent, 1, nil)
	s := d.start(to, "run")
	s.awaitHold(true)
	want = append(want, d.wave("after", 1)...)
	d.requireDelivered(d.name, want)
	d.requireDelivered(absent, []string{"waiting"})
	s.requireMetadataAccepted()

	// The operator's decision on a hold is stored too, so write it with the version that is not running.
	d.cli(from.orCurrent(), "offsets", "accept", "--overdue", "send", "--yes", "--wait", timeout.String())
	await(t, "pending records", 1, s.pending)
	s.stop()
	d.requireDelivered(d.name, append(want, held...))
}

func TestCommitsWithoutProgressTopicSurviveUpgrade(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) {
		for name, move := range map[string]func(t *testing.T, from, to version){
			"hold": moveCommit, "cancels": moveCancels, "many targets": moveManyTargets, "carried": moveCarried,
		} {
			t.Run(name, func(t *testing.T) { t.Parallel(); move(t, release.predicting(), current) })
		}
	})
}

// The first member leads the group, so the upgrade and the rollback test each version as leader. No record falls due
// during a rebalance, because even members of one version may repeat records then.
func TestMixedVersionGroupDeliversEachRecordOnce(t *testing.T) {
	eachMove(t, lastRelease, func(t *testing.T, from, to version) {
		const partitions = 4
		d := deploy(t, partitions, "")
		first := d.start(from, "run")
		// Records for a missing target keep each committed offset at 0, so only the commit's metadata prevents repeats.
		absent := d.name + "-absent"
		var waiting, want []string
		for p := range partitions {
			waiting = append(waiting, d.produce(d.waiting(p, fmt.Sprint("waiting-", p), absent))...)
		}
		deliver := func(wave string) {
			t.Helper()
			want = append(want, d.wave(wave, partitions)...)
			d.requireDelivered(d.name, want)
		}
		deliver("first")

		second := d.start(to, "run")
		awaitShared(first, second, partitions)
		deliver("both")
		first.requireMetadataAccepted()

		first.stop()
		await(t, "pending records", partitions, second.pending)
		deliver("second")
		d.broker.CreateTopic(absent, 1, nil)
		await(t, "pending records", 0, second.pending)
		second.requireMetadataAccepted()
		second.stop()
		d.requireDelivered(d.name, want)
		d.requireDelivered(absent, waiting)
	})
}
