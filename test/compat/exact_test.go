//go:build compat

package compat

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// The backlog is too large for the commit, so a version that cannot read the progress records would hold it.
func TestProgressRecordsSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		t.Run("at-least-once", func(t *testing.T) { moveProgress(from.deploy(t, 1, ""), from, to) })
		t.Run("exactly-once", func(t *testing.T) { moveProgress(from.deploy(t, 1, "").exactlyOnce(), from, to) })
	})
}

func moveProgress(d *deployment, from, to version) {
	d = d.with("\nsources:", smallCommits)
	target := d.name + "-backlog"
	var backlog []string
	d.stored(from, func() {
		s := d.start(from, "run")
		s.awaitProgress("exact")
		var want []string
		for range 2 { // The second round adds to the records of the first.
			due, waiting := d.scatter(target)
			want = append(want, due...)
			backlog = append(backlog, waiting...)
			d.requireDelivered(d.name, want)
			d.awaitRecords(1)
		}
		s.stop()
		d.emptyTarget()
	}, &backlog)
	d.awaitStored("progress", `^dsp1`)
	d.requireRollbackHolds(1)
	require.Contains(d.t, d.requireSameCommit(older(from, to)), fmt.Sprint("[0].counted.pending = ", len(backlog)))

	d.broker.CreateTopic(target, 1, nil)
	s := d.withOtherRules().start(to, "run")
	d.requireDelivered(target, backlog)
	d.deliver(nil, "after", 1)
	s.awaitUnheld(0)
	s.stop()
}

// One ds3 commit has a verdict on a copy, a pointer to progress records, a change of the name scope and an expired range.
func TestExactCommitSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").with("\nsources:", smallCommits).with("-delay]}", "-delay], names: partition}")
		reminders := d.name + "-reminders"
		d.broker.CreateTopic(reminders, 1, nil)
		byPartition := d
		d = d.with("names: partition", "names: key")
		const namesFrom = 4
		var expiredDue int64
		var pending int
		requireWholeCommit := func(s *server) {
			t.Helper()
			d.requireDelivered(d.name+"-dlq", []string{"expired"})
			require.EqualValues(t, namesFrom, s.namesFrom())
			s.stop()
			require.Equal(t, map[string]int{"ds3": 1}, d.formats())
			d.awaitRecords(1)
			require.Equal(t, expiredDue, d.expiredUntil())
		}
		d.stored(from, func() {
			d.cli(from, "targets", "pause", reminders)
			remind := func(key string) { d.produce(named(d.waiting(0, key, reminders), "reminder")) }
			d.produce(d.delayed(0, "pending", time.Hour), d.delayed(0, "postponed", time.Hour))
			remind("replaced")
			remind("stranger")
			s := byPartition.start(from, "run")
			s.awaitProgress("exact")
			await(t, "offsets read", namesFrom, s.position)
			s.stop()

			s = d.start(from, "run")
			s.awaitProgress("exact")
			remind("ann")
			remind("bob")
			d.changePending(from, "reschedule", "--key", "postponed", "--delay", "2h")
			expiredDue = d.produceExpired()
			want, waiting := d.scatter(later)
			pending = len(waiting) + 2
			d.requireDelivered(d.name, want)
			requireWholeCommit(s)
			d.emptyTarget()
		}, &expiredDue, &pending)
		release := older(from, to)
		d.requireSameCommit(release)

		d.cli(from.orCurrent(), "targets", "resume", reminders)
		s := d.start(to, "run")
		d.deliver(nil, "after", 1)
		d.requireDelivered(reminders, []string{"stranger", "ann", "bob"})
		s.awaitUnheld(pending)
		requireWholeCommit(s)
		if lastRelease(release) {
			d.requireSameCommit(release)
		}
	})
}

// produceExpired writes a record that is due after its deadline, and returns its due time in epoch milliseconds.
func (d *deployment) produceExpired() int64 {
	d.t.Helper()
	deadline := d.now().Add(time.Hour).UnixMilli()
	due := deadline + 3*time.Hour.Milliseconds()
	d.produce(d.record("-delay", 0, "expired", "target-topic", d.name,
		"deliver-at", strconv.FormatInt(due, 10), "delay-expires-at", strconv.FormatInt(deadline, 10)))
	return due
}

// expiredUntil returns the latest due time in the commit's expired range. No command prints that range, but it extends the
// hold that follows a loss of the progress records under changed rules.
func (d *deployment) expiredUntil() int64 {
	d.t.Helper()
	commit := testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay")[0]
	set, err := offset.Decode(commit.Metadata, offset.TopicID{}, commit.Offset)
	require.NoError(d.t, err)
	hold := set.WithoutProgress(^set.Fingerprint, math.MinInt64).Hold // at a time that does not extend the hold
	require.NotNil(d.t, hold)
	return hold.Due
}

// namesFrom returns the offset from which the current name scope applies.
func (s *server) namesFrom() (from int64) {
	for _, p := range s.status().Partitions {
		from = max(from, p.NamesFrom)
	}
	return from
}
