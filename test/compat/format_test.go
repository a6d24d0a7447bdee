//go:build compat

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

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

// Each version takes a turn as group leader, which must tell the members which commit formats all of them can read.
func TestOldMemberKeepsGroupOnOldCommitFormat(t *testing.T) {
	t.Parallel()
	v010 := needRelease(t, "0.1.0")
	bothWays(t, v010, func(t *testing.T, from, to version) {
		const partitions = 4
		d := deploy(t, partitions, "")
		d.pendingIn(partitions) // keeps each committed offset at 0
		members := map[version]*server{from: d.start(from, "run")}
		members[to] = d.start(to, "run")
		awaitShared(members[from], members[to], partitions)
		for _, victim := range d.pendingIn(partitions) {
			d.cancelAt(victim)
		}
		want := d.wave("mixed", partitions)
		d.requireDelivered(d.name, want)
		require.Equal(t, map[string]int{"ds1": partitions}, d.formats())
		members[v010].requireMetadataAccepted()

		members[v010].stop()
		await(t, "every partition is committed as ds2", partitions, func() int {
			for _, victim := range d.pendingIn(partitions) {
				d.cancelAt(victim)
			}
			return d.formats()["ds2"]
		})
		members[current].stop()
		d.requireDelivered(d.name, want)
	})
}

func TestSettingOldCommitFormatAllowsRollback(t *testing.T) {
	t.Parallel()
	v010 := needRelease(t, "0.1.0")
	d := deploy(t, 1, "")
	d.pendingIn(1) // keeps the committed offset at 0
	s := d.start(current, "run")
	want := d.wave("before", 1)
	d.requireDelivered(d.name, want)
	d.cancelAt(d.pendingIn(1)[0])
	await(t, "commits in ds2", 1, func() int { return d.formats()["ds2"] })
	s.stop()

	// Produce nothing here: even an idle partition must be committed again in the older format.
	s = d.start(current, "run", "--set", "commit.format=ds1")
	await(t, "commits in ds1", 1, func() int { return d.formats()["ds1"] })
	s.stop()

	s = d.start(v010, "run")
	want = append(want, d.wave("after", 1)...)
	d.requireDelivered(d.name, want)
	s.requireMetadataAccepted()
	s.stop()
}
