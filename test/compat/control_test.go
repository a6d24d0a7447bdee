//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func position(r *kgo.Record) string {
	return delay.Position{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}.String()
}

// The cancelled records are due, and their target is resumed while no scheduler runs. So the next version sends them at
// once unless it obeys the cancels that follow them in the log.
func TestCancelsSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.2.0"), moveCancels)
}

func moveCancels(t *testing.T, from, to version) {
	d := from.deploy(t, 1, "")
	paused, source := d.name+"-paused", d.name+"-delay"
	d.broker.CreateTopic(paused, 1, nil)
	var want []string
	var cancelled string
	d.stored(from, func() {
		d.cli(from, "targets", "pause", paused)
		waiting := testkafka.ProduceTo(t, d.broker,
			d.waiting(0, "kept", paused), d.waiting(0, "first", paused), d.waiting(0, "second", paused),
			named(d.waiting(0, "named", paused), "order-1"), named(d.delayed(0, "moved", time.Hour), "order-2"))
		s := d.start(from, "run")
		want = d.wave("before", 1)
		d.requireDelivered(d.name, want)
		d.cli(from, "send", "--topic", source, "--key", "named", "--cancel", "order-1")
		d.cli(from, "pending", "reschedule", "--name", "order-2", "--delay", "2h", "--yes")
		cancelled = position(waiting[1])
		d.cli(from, "pending", "cancel", cancelled, position(waiting[2]), "--yes")
		await(t, "pending records", 2, s.pending)
		s.stop()
	}, &want, &cancelled)

	confirmations := 0
	if from.since("1.2.0") {
		confirmations = 1
	}
	format := "ds2"
	if from.keepsExactProgress() { // The commit has the verdict on the rescheduled copy.
		format = "ds3"
	}
	require.Equal(t, map[string]int{format: 1}, d.formats())
	info, err := offset.Inspect(testkafka.Committed(t, d.broker, d.name, source)[0].Metadata)
	require.NoError(t, err)
	require.EqualValues(t, d.written()-confirmations, info.Floor, "the control record is the last, except for its confirmation")
	d.requireHeaderWritten("delay-control")
	release := older(from, to)
	require.Contains(t, d.requireSameCommit(release), "[0].counted.pending = 2")
	require.Contains(t, d.requireSameAnswer(release, "pending", "show", cancelled), `.state = "cancelled"`)

	d.cli(from.orCurrent(), "targets", "resume", paused)
	s := d.start(to, "run")
	d.requireDelivered(d.name, append(want, d.wave("after", 1)...))
	d.requireDelivered(paused, []string{"kept"})
	await(t, "pending records", 1, s.pending)

	// One version's command must find the cancel's receipt in a commit that the other version writes.
	d.cli(from.orCurrent(), "pending", "cancel", "--name", "order-2", "--yes")
	await(t, "pending records", 0, s.pending)
	s.requireMetadataAccepted()
	s.stop()
	d.requireDelivered(d.name+"-dlq", nil)
}

// A confirmation of a cancel must be nothing to the last release, also where it arrives by mirroring.
func TestLastReleaseIgnoresConfirmationOfCancel(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		d := deploy(t, 1, "")
		records := testkafka.ProduceTo(t, d.broker,
			d.delayed(0, "cancelled", time.Hour), d.delayed(0, "kept", time.Hour), named(d.delayed(0, "named", time.Hour), "close"))
		s := d.start(release, "run")
		await(t, "pending records", 3, s.pending)

		d.cli(current, "pending", "cancel", position(records[0]), "--yes")

		confirmation := d.committedRecords(d.name + "-delay")[4]
		require.Contains(t, d.cli(current, "pending", "show", position(confirmation)), "cancelled in time")
		// Even one that lists pending records cancels none of them.
		wrong := bytes.Replace(confirmation.Value, []byte("[0]"), []byte("[1,2]"), 1)
		require.NotEqual(t, confirmation.Value, wrong)
		testkafka.ProduceTo(t, d.broker,
			&kgo.Record{Topic: d.name + "-delay", Key: confirmation.Key, Value: wrong, Headers: confirmation.Headers},
			&kgo.Record{Topic: d.name + "-retry", Key: confirmation.Key, Value: confirmation.Value, Headers: confirmation.Headers})
		want := d.wave("before", 1)
		d.requireDelivered(d.name, want)
		await(t, "pending records", 2, s.pending)
		require.Empty(t, s.degraded())
		s.stop()

		s = d.start(release, "run")
		d.cli(release, "pending", "release", "--all", "--yes")
		d.requireDelivered(d.name, slices.Concat(want, []string{"kept", "named"}, d.wave("after", 1)))
		await(t, "the commit", d.endOf(d.name+"-delay"), func() int64 { return testkafka.Committed(t, d.broker, d.name, d.name+"-delay")[0].Offset })
		require.Empty(t, s.degraded())
		s.stop()
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// The test uses 20 lanes, because the commit format ds1 can store horizons for only 15.
func TestProgressOfManyTargetsSurvivesVersionChange(t *testing.T) {
	eachMove(t, since("0.2.0"), moveManyTargets)
}

func moveManyTargets(t *testing.T, from, to version) {
	const lanes = 20
	d := from.deploy(t, 1, "")
	hasLanes := !from.keepsExactProgress()
	var want []string
	d.stored(from, func() {
		var records []*kgo.Record
		for i := range 10 * lanes {
			records = append(records, d.waiting(0, "waiting", fmt.Sprint(d.name, "-absent-", i%lanes)), d.delayed(0, fmt.Sprint("sent-", i), 0))
		}
		for _, value := range d.produce(records...) {
			if value != "waiting" {
				want = append(want, value)
			}
		}
		s := d.start(from, "run", "--set", "delivery=exactly-once")
		d.requireDelivered(d.name, want)
		if hasLanes {
			// A release commits as ds1 until DescribeGroups has shown that all members read ds2.
			await(t, "commits in ds2", 1, func() int { return d.formats()["ds2"] })
		} else {
			s.awaitProgress("exact")
			await(t, "exact commits", 1, func() int { return d.commits(exact) })
		}
		s.Kill() // After a clean stop, the commit would list pending records instead of lanes.
	}, &want)
	shown := d.requireSameCommit(older(from, to))
	if hasLanes {
		require.Contains(t, shown, fmt.Sprint("len([0].lanes) = ", lanes))
	}

	s := d.start(to, "run", "--set", "delivery=exactly-once")
	d.requireDelivered(d.name, append(want, d.wave("after", 1)...))
	await(t, "pending records", 10*lanes, s.pending)
	s.requireMetadataAccepted()
	s.stop()
}

// cancelAt appends a control record for a record that has been produced.
func (d *deployment) cancelAt(victim *kgo.Record) {
	d.t.Helper()
	d.produce(d.controlFor(victim))
}

func (d *deployment) controlFor(victim *kgo.Record) *kgo.Record {
	d.t.Helper()
	topics, err := testkafka.Admin(d.t, d.broker).ListTopics(d.t.Context(), victim.Topic)
	require.NoError(d.t, err)
	control := delay.Control{
		Topic: victim.Topic, TopicID: offset.TopicID(topics[victim.Topic].ID).String(),
		Partition: victim.Partition, Offsets: []int64{victim.Offset},
	}
	out := control.Record()
	return d.record("-delay", int(victim.Partition), string(out.Value), string(out.Headers[0].Key), string(out.Headers[0].Value))
}

// pendingIn writes a record to each partition that is not due during the test.
func (d *deployment) pendingIn(partitions int) []*kgo.Record {
	d.t.Helper()
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, d.delayed(p, "pending", time.Hour))
	}
	return testkafka.ProduceTo(d.t, d.broker, records...)
}
