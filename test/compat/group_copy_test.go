//go:build compat

package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A release runs as one group, the current version continues it under another id, and the last release takes the first id back.
func TestCopiedGroupSurvivesUpgradeAndRollback(t *testing.T) {
	eachDelivery(t, since("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		d = d.withSchedules()
		renamed := d.with("group: {id: "+d.name, "group: {id: "+d.name+"-new")
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		var want, waiting []string
		var ticks string
		run := func(group *deployment, v version, wave string) {
			s := group.start(v, "run")
			want = d.deliver(want, wave, 1)
			d.requireEveryTick(ticks)
			require.NotContains(t, s.degraded(), "held")
			s.requireMetadataAccepted()
			s.stop()
			d.requireDelivered(paused, nil)
		}

		d.stored(release, func() {
			d.cli(release, "targets", "pause", paused)
			ticks = d.setTick(release, "all")
			want, waiting = d.scatter(paused)
			run(d, release, "before")
			d.awaitRecords(1)
			d.emptyTarget()
		}, &waiting, &ticks)
		want = nil
		if release.since("0.4.0") {
			renamed.requireSameAnswer(release, "offsets", "copy", "--from-group", d.name, "--dry-run")
		}
		renamed.cli(current, "offsets", "copy", "--from-group", d.name, "--yes")
		run(renamed, current, "renamed")
		group := renamed
		if lastRelease(release) {
			d.cli(current, "offsets", "copy", "--from-group", d.name+"-new", "--yes")
			run(d, release, "back")
			group = d
		}

		group.cli(release.orCurrent(), "targets", "resume", paused)
		s := group.start(release.orCurrent(), "run")
		d.requireDelivered(paused, waiting)
		s.stop()
	})
}

// Releases before 0.3.0 describe the sent records by due time, in the commit alone.
func TestGroupOfAReleaseWithoutProgressTopicIsCopied(t *testing.T) {
	eachDelivery(t, before("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		renamed := d.with("group: {id: "+d.name, "group: {id: "+d.name+"-new")
		var want []string
		d.stored(release, func() {
			d.produce(d.delayed(0, "pending", time.Hour))
			s := d.start(release, "run")
			want = d.deliver(nil, "before", 1)
			s.stop()
		}, &want)

		renamed.cli(current, "offsets", "copy", "--from-group", d.name, "--yes")
		s := renamed.start(current, "run")
		d.deliver(want, "renamed", 1)
		s.awaitUnheld(1)
		s.stop()
	})
}

// commitGap deletes the commit of a running schedule, so that a version commits a gap. It returns the target of a schedule
// that began after the gap.
func (d *deployment) commitGap(v version) (target string) {
	d.t.Helper()
	ticks := d.setTick(v, "all")
	s := d.start(v, "run")
	d.requireEveryTick(ticks)
	s.stop()
	d.broker.DeleteTopic("__" + d.name + "-progress") // It has a checkpoint of the commit.
	written := time.UnixMilli(int64(d.scheduleCommit()["time"].(float64)))
	d.deleteGroup(d.name + "-schedules")
	await(d.t, "a run is missed", true, func() bool { return time.Since(written) > time.Second })

	s = d.start(v, "run")
	s.awaitGap()
	target = d.setTick(v, "latest")
	d.requireEveryTick(target)
	s.stop()
	require.NotEmpty(d.t, d.scheduleCommit()["gap"])
	return target
}

func (s *server) awaitGap() {
	s.t.Helper()
	await(s.t, "the gap is reported", true, func() bool { return slices.Contains(s.degraded(), "schedule_gap") })
}

func TestScheduleGapSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").withSchedules()
		var after string
		d.stored(from, func() {
			after = d.commitGap(from)
		}, &after)
		was := d.scheduleCommit()
		require.Subset(t, fields("", was), []string{".gap.from float64", ".gap.to float64"})

		s := d.start(to, "run")
		s.awaitGap()
		d.requireEveryTick(after)
		s.stop()
		is := d.scheduleCommit()
		require.Greater(t, is["time"], was["time"])
		require.Equal(t, was["gap"], is["gap"])
		require.Equal(t, was["began"], is["began"])
	})
}
