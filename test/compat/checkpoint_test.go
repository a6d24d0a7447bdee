//go:build compat

package compat

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func (d *deployment) deleteGroup(group string) {
	d.t.Helper()
	deleted, err := testkafka.Admin(d.t, d.broker).DeleteGroup(d.t.Context(), group)
	require.NoError(d.t, err)
	require.NoError(d.t, deleted.Err)
}

// All three partitions have committed offset 1. Partition 0 loses its commit, and the others are set back to 0. Only the
// checkpoint says that 0 has delivered a record, and that 2 has a held one.
func TestCheckpointDecidesHoldsAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 3, "")
		source := d.name + "-delay"
		var want []string
		d.stored(from, func() {
			want = d.produce(d.delayed(0, "commit lost", 0), d.delayed(1, "set back", 0))
			cancel := d.record("-delay", 2, "cancel", "delay-cancel", "nothing")
			held := d.delayed(2, "held", 0)
			for _, r := range []*kgo.Record{cancel, held} {
				r.Timestamp = time.Now().AddDate(0, 0, -30) // older than the broker keeps commits
				d.produce(r)
			}
			s := d.start(from, "run")
			s.awaitHold(true)
			d.requireDelivered(d.name, want)
			s.stop()
			d.awaitStored("progress", `^dsc1.*"offsets":\{"0":1,"1":1,"2":1\},"held":\[2\]`)
		}, &want)

		d.deleteGroup(d.name)
		var reset kadm.Offsets
		reset.AddOffset(source, 1, 0, -1)
		reset.AddOffset(source, 2, 0, -1)
		require.NoError(t, testkafka.Admin(t, d.broker).CommitAllOffsets(t.Context(), d.name, reset))

		s := d.start(to, "run")
		await(t, "the held partitions", 2, func() int { // A hold also covers what is written before the partition's first fetch.
			return len(slices.DeleteFunc(s.degraded(), func(reason string) bool { return reason != "held" }))
		})
		d.deliver(append(want, "set back"), "after", 3)
		await(t, "the held records", 2, s.pending)
		s.stop()
	})
}

// A copy arrives after its record was cancelled. The record and the cancel are then deleted, so only the checkpoint says that
// the copy was rejected.
func TestCheckpointKeepsVerdictsAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		source := d.name + "-delay"
		var pending int64
		d.stored(from, func() {
			d.produce(d.delayed(0, "postponed", time.Hour))
			s := d.start(from, "run")
			s.awaitProgress("exact")
			d.changePending(from, "reschedule", "--key", "postponed", "--delay", "2h")
			copied := d.awaitRecord(source, "the copy", func(r *kgo.Record) bool { return header(r, "delay-rescheduled") != "" })
			d.changePending(from, "cancel", "--key", "postponed")
			pending = d.pendingIn(1)[0].Offset // keeps the late copy above the committed offset
			d.produce(&kgo.Record{Topic: source, Key: copied.Key, Value: copied.Value, Headers: copied.Headers})
			d.deliver(nil, "before", 1)
			s.stop()
			d.awaitStored("progress", `^dsc1.*"metadata":\{"0":"ds3`)
		}, &pending)

		d.deleteGroup(d.name)
		testkafka.DeleteRecords(t, d.broker, source, pending)
		s := d.start(to, "run")
		s.awaitHold(true)
		d.accept(to, "drop")
		s.awaitHold(false)
		s.awaitUnheld(1)
		s.stop()
	})
}

// The commit is deleted before it can have expired, so the checkpoint causes a hold although it has a copy of the commit.
func TestCheckpointWithCommitIsReadAfterRollback(t *testing.T) {
	eachDelivery(t, lastRelease, 1, func(t *testing.T, d *deployment, release version) {
		d.produce(d.delayed(0, "pending", time.Hour))
		s := d.start(current, "run")
		want := d.deliver(nil, "before", 1)
		s.stop()
		d.awaitStored("progress", `^dsc1.*"offsets":\{"0":0\},"commits":\{"0":\{"metadata":"ds[^"]+","epoch":\d+,"drained":true`)
		d.deleteGroup(d.name)

		s = d.start(release, "run")
		s.awaitHold(true)
		d.deliver(want, "after", 1)
		s.stop()
	})
}

// expireCommits leaves a stopped group as it is after eight days: without commits, and with a checkpoint of that age.
func (d *deployment) expireCommits() {
	d.t.Helper()
	topic := "__" + d.name + "-progress"
	testkafka.SetTopicConfig(d.t, d.broker, topic, "message.timestamp.type", "CreateTime")
	last := d.awaitRecord(topic, "the checkpoint of a clean stop", func(r *kgo.Record) bool {
		return bytes.Contains(r.Value, []byte(`"drained":true`))
	})
	d.produce(&kgo.Record{Topic: topic, Partition: last.Partition, Key: last.Key, Value: last.Value, Timestamp: d.now().AddDate(0, 0, -8)})
	d.deleteGroup(d.name)
}

func TestCheckpointReplacesExpiredCommitAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").with("\nsources:", smallCommits)
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		var backlog []string
		d.stored(from, func() {
			d.cli(from, "targets", "pause", paused)
			var want []string
			want, backlog = d.scatter(paused)
			s := d.start(from, "run")
			d.requireDelivered(d.name, want)
			d.awaitRecords(1)
			s.stop()
			d.emptyTarget()
		}, &backlog)
		d.expireCommits()

		s := d.start(to, "run")
		s.awaitUnheld(len(backlog))
		d.changeTarget(to, 1, "resume", paused)
		d.requireDelivered(paused, backlog)
		d.deliver(nil, "after", 1)
		s.stop()
	})
}
