//go:build compat

package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// The tests in this file are about the releases before 0.3.0, which cannot read the progress topic.

func (s *server) awaitHold(held bool) {
	s.t.Helper()
	await(s.t, "the hold", held, func() bool { return slices.Contains(s.degraded(), "held") })
}

func (d *deployment) accept(v version, decision string) {
	d.t.Helper()
	d.cli(v, "offsets", "accept", "--overdue", decision, "--yes", "--wait", timeout.String())
}

// requireRollbackHolds requires that the given number of commits are exact, and would make an old release hold records.
func (d *deployment) requireRollbackHolds(partitions int) {
	d.t.Helper()
	require.Equal(d.t, partitions, d.commits(func(p *offset.ProgressInfo) bool { return p != nil && p.RollbackHolds }))
}

// runWithBacklog starts the current version with more overdue records than a commit can list as exceptions. They are
// overdue because the returned target topic does not exist.
func (d *deployment) runWithBacklog(partitions int) (s *server, target string, delivered, backlog []string) {
	d.t.Helper()
	target = d.name + "-backlog"
	delivered, backlog = d.scatter(slices.Repeat([]string{target}, partitions)...)
	s = d.start(current, "run")
	d.requireDelivered(d.name, delivered)
	d.awaitRecords(partitions)
	return s, target, delivered, backlog
}

func TestOverdueBacklogAwaitsOperatorAfterRollback(t *testing.T) {
	eachDelivery(t, before("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		s, target, want, backlog := d.runWithBacklog(1)
		s.stop()
		d.requireRollbackHolds(1)
		d.broker.CreateTopic(target, 1, nil)

		s = d.start(release, "run")
		s.awaitHold(true)
		d.deliver(want, "old", 1)
		d.requireDelivered(target, nil)
		s.requireMetadataAccepted()

		d.accept(release, "send")
		d.requireDelivered(target, backlog)
		s.awaitHold(false)
		s.stop()
	})
}

// After a rollback, the old release commits an ordinary hold. So an operator must still decide on it after the next upgrade.
func TestHoldFromRollbackSurvivesNextUpgrade(t *testing.T) {
	const partitions = 3 // With the retry partition, each member gets two.
	eachRelease(t, before("0.3.0"), func(t *testing.T, release version) {
		d := deploy(t, partitions, "").with("\nsources:", smallCommits)
		s, target, want, backlog := d.runWithBacklog(partitions)
		old := d.start(release, "run")
		old.awaitHold(true)
		want = d.deliver(want, "mixed", partitions)
		require.NotContains(t, s.degraded(), "held")

		old.stop()
		s.awaitHold(true)
		s.awaitProgress("exact")
		d.deliver(want, "after", partitions)
		d.broker.CreateTopic(target, 1, nil)
		d.accept(current, "send")
		d.requireDelivered(target, backlog)
		s.stop()
	})
}

// The rollback restores the earlier configuration together with the old release, as `helm rollback` does.
func TestRollbackWithConfigChangeAwaitsOperator(t *testing.T) {
	eachDelivery(t, before("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		want, pending := d.scatter(later)
		s := d.start(current, "run")
		d.requireDelivered(d.name, want)
		d.awaitRecords(1)
		s.stop()
		s = d.withOtherRules().start(current, "run")
		want = d.deliver(want, "changed", 1)
		s.stop()
		d.requireRollbackHolds(1)

		s = d.start(release, "run")
		s.awaitHold(true)
		want = d.deliver(want, "old", 1)
		d.accept(release, "drop")
		s.awaitHold(false)
		d.deliver(want, "accepted", 1)
		s.awaitUnheld(len(pending))
		s.stop()
	})
}

func TestRecordsStillAwaitOperatorAfterRollback(t *testing.T) {
	eachRelease(t, before("0.3.0"), func(t *testing.T, release version) {
		// Both partitions already have a hold. Partition 1 also gets a backlog, so the rollback must widen its hold.
		d := deploy(t, 2, "").with("\nsources:", smallCommits)
		target := d.name + "-held"
		d.broker.CreateTopic(target, 1, nil)
		var held []string
		for p, value := range []string{"held-0", "held-1"} {
			r := d.waiting(p, value, target)
			r.Timestamp = time.Now().AddDate(0, 0, -30) // older than the broker keeps commits
			held = append(held, d.produce(r)...)
		}
		s := d.start(current, "run")
		s.awaitHold(true)
		want := d.deliver(nil, "first", 2) // Both partitions have been claimed.
		due, _ := d.scatter(later, d.name+"-backlog")
		want = append(want, due...)
		d.requireDelivered(d.name, want)
		d.awaitRecords(2)
		s.stop()
		d.requireRollbackHolds(1)

		s = d.start(release, "run")
		s.awaitHold(true)
		d.deliver(want, "old", 2)
		d.requireDelivered(target, nil)
		d.accept(release, "send")
		d.requireDelivered(target, held)
		s.stop()
	})
}

// After a rollback, the old release must not send a cancelled record or the original of a carried copy, although both
// are due and their target is resumed. Partition 1 also has a backlog for a paused target.
func TestRollbackSendsNoCancelledOrReplacedRecord(t *testing.T) {
	eachDelivery(t, only("0.2.0"), 2, func(t *testing.T, d *deployment, release version) {
		d.retain(24 * time.Hour)
		d = d.with("-delay]", "-delay], carry: true")
		paused, backlog := d.name+"-paused", d.name+"-backlog"
		for _, target := range []string{paused, backlog} {
			d.broker.CreateTopic(target, 1, nil)
			d.cli(current, "targets", "pause", target)
		}
		var carried []string
		for p, value := range []string{"carried-0", "carried-1"} {
			r := d.waiting(p, value, paused)
			r.Timestamp = time.Now().Add(-13 * time.Hour)
			carried = append(carried, d.produce(r)...)
		}
		s := d.start(current, "run")
		await(t, "offsets with the copies", 4, d.written)
		victims := testkafka.ProduceTo(t, d.broker, d.waiting(0, "cancelled", paused), d.waiting(1, "cancelled", paused))
		d.produce(named(d.waiting(0, "named", paused), "order"), named(d.waiting(1, "named", paused), "order"))
		want, _ := d.scatter(later, backlog)
		for p, victim := range victims {
			d.cancelAt(victim)
			d.produce(d.record("-delay", p, "named", "delay-cancel", "order"))
		}
		want = d.deliver(want, "before", 2)
		d.awaitRecords(2)
		s.stop()
		d.requireRollbackHolds(1)
		d.cli(release, "targets", "resume", paused)

		s = d.start(release, "run")
		s.awaitHold(true)
		d.deliver(want, "old", 2)
		d.requireDelivered(paused, carried[:1])
		d.accept(release, "send")
		d.cli(release, "targets", "resume", backlog)
		s.awaitHold(false)
		await(t, "the commit passes everything in partition 1", true, func() bool {
			return testkafka.Committed(t, d.broker, d.name, d.name+"-delay")[1].Offset > scattered
		})
		s.stop()
		d.requireDelivered(paused, carried)
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// Following docs/operate/upgrade.md must avoid a hold, despite both of its usual causes: a backlog and a rule change.
func TestDocumentedRollbackNeedsNoOperatorDecision(t *testing.T) {
	eachDelivery(t, before("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		s, target, want, backlog := d.runWithBacklog(1)
		s.stop()
		d.requireRollbackHolds(1)

		d = d.withOtherRules()
		s = d.start(predicting, "run")
		s.awaitProgress("predicted")
		s.stop()
		require.Equal(t, 1, d.commits(predicted))
		d.broker.CreateTopic(target, 1, nil)

		s = d.start(release, "run")
		d.requireDelivered(target, backlog)
		d.deliver(want, "old", 1)
		s.awaitUnheld(0)
		s.stop()
	})
}
