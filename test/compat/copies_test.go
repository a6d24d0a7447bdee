//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// Partition 0 loses its original record, as if to retention, and partition 1 keeps its own. Each carried copy is in the
// log twice, and only the commit says that the second was rejected.
func TestCarriedRecordsArriveOnceAfterUpgradeOrRollback(t *testing.T) {
	eachMove(t, since("0.2.0"), moveCarried)
}

// original is what the delay-id of a record's copy is made of.
type original struct {
	Position string
	Due      int64
}

func moveCarried(t *testing.T, from, to version) {
	d := from.deploy(t, 2, "").withBothGuarantees()
	paused, source := d.name+"-paused", d.name+"-delay"
	d.broker.CreateTopic(paused, 1, nil)
	var originals []original
	var want []string
	d.stored(from, func() {
		d.cli(from, "targets", "pause", paused)
		for p := range 2 {
			r := d.waiting(p, fmt.Sprint("carried-", p), paused)
			r.Timestamp = time.Now().Add(-13 * time.Hour)
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "trace-id", Value: []byte{0, 0xff}})
			d.produce(r)
			originals = append(originals, original{position(r), r.Timestamp.UnixMilli()})
		}

		s := d.start(from, "run")
		for _, r := range testkafka.ReadAll(t, d.broker, source, 4, timeout) {
			if header(r, "delay-carry") != "" {
				d.produce(&kgo.Record{Topic: source, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers})
			}
		}
		want = d.wave("before", 2)
		d.requireDelivered(d.name, want)
		s.stop()
	}, &originals, &want)
	require.Equal(t, map[string]int{"ds3": 2}, d.formats())
	d.requireHeaderWritten("delay-carry")
	testkafka.DeleteRecords(t, d.broker, source, 1)

	release := older(from, to)
	require.Subset(t, d.requireSameCommit(release), []string{
		"[0].committed = 1", "[0].copies_judged_below = 3", "[0].copies_rejected = 1", "[0].counted.pending = 1",
		"[1].committed = 1", "[1].copies_judged_below = 3", "[1].copies_rejected = 1", "[1].counted.pending = 1",
	})
	require.Contains(t, d.requireSameAnswer(release, "pending", "show", originals[0].Position), `.state = "pending"`)

	d.cli(from.orCurrent(), "targets", "resume", paused)
	s := d.start(to, "run")
	d.requireDelivered(d.name, append(want, d.wave("after", 2)...))
	await(t, "pending records", 0, s.pending)
	s.requireMetadataAccepted()
	s.stop()
	carried := []string{"carried-0", "carried-1"}
	d.requireDelivered(paused, carried)
	d.requireDelivered(d.name+"-dlq", nil)
	for _, got := range testkafka.ReadAll(t, d.broker, paused, 2, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		original := originals[slices.Index(carried, string(got.Value))]
		due := fmt.Sprint(original.Due)
		require.Equal(t, original.Position+"/"+due, header(got, "delay-id"))
		require.Equal(t, due, header(got, "delay-due"))
		require.Equal(t, "\x00\xff", header(got, "trace-id"))
	}
}

func TestCarriedHeldRecordStaysHeldAfterRollback(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		d := deploy(t, 2, "").with("-delay]", "-delay], carry: true").exactlyOnce()
		d.retain(30 * day)
		var held []string
		for p := range 2 {
			r := d.delayed(p, fmt.Sprint("held-", p), time.Hour)
			r.Timestamp = time.Now().Add(-20 * day) // older than the broker keeps commits
			held = append(held, d.produce(r)...)
		}
		s := d.start(current, "run")
		await(t, "offsets with the copies", 4, d.written)
		require.Equal(t, map[string]int{"ds3": 2}, d.formats())
		s.stop()
		testkafka.DeleteRecords(t, d.broker, d.name+"-delay", 1) // Partition 1 keeps its original.

		s = d.start(release, "run")
		await(t, "the hold", true, func() bool { return slices.Contains(s.degraded(), "held") })
		want := d.wave("after", 2)
		d.requireDelivered(d.name, want)
		s.requireMetadataAccepted()
		d.cli(release, "offsets", "accept", "--overdue", "send", "--yes", "--wait", timeout.String())
		d.requireDelivered(d.name, append(want, held...))
		s.stop()
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// requireHeaderWritten requires that a record of the delay topic has the header.
func (d *deployment) requireHeaderWritten(name string) {
	d.t.Helper()
	d.awaitRecord(d.name+"-delay", "the header "+name, func(r *kgo.Record) bool { return header(r, name) != "" })
}

// In a group of two versions, neither may turn a feature off because it thinks the other lacks it or has different rules.
func TestMixedVersionGroupKeepsCarryAndExactlyOnceOn(t *testing.T) {
	eachMove(t, lastRelease, func(t *testing.T, from, to version) {
		const partitions = 4
		d := deploy(t, partitions, "").withBothGuarantees()
		first, second := d.start(from, "run"), d.start(to, "run")
		d.halfRetained(partitions)
		awaitShared(first, second, partitions)
		admin := testkafka.Admin(t, d.broker)
		await(t, "partitions with a copy", partitions, func() (n int) {
			ends, err := admin.ListEndOffsets(t.Context(), d.name+"-delay")
			require.NoError(t, err)
			for _, end := range ends[d.name+"-delay"] {
				if end.Offset > 1 { // The rebalance may cause a second copy.
					n++
				}
			}
			return n
		})
		for _, v := range []version{from, to} {
			findings := map[string]string{}
			for _, f := range decode[[]struct{ ID, Severity string }](t, d.cli(v, "check", "--all", "-o", "json")) {
				findings[f.ID] = f.Severity
			}
			require.Equal(t, "pass", findings["group_rules"])
			require.NotContains(t, findings, "group_old_members")
		}

		d.changeTarget(from, 2, "pause", d.name)
		want := d.wave("paused", partitions)
		awaitShared(first, second, partitions+len(want))
		d.changeTarget(to, 2, "resume", d.name)
		d.requireDelivered(d.name, want)
		require.Equal(t, map[string]int{"ds3": partitions}, d.formats())
		await(t, "exact commits", partitions, func() int { return d.commits(exact) })
		first.requireMetadataAccepted()

		// These records fall due during the rebalance. Exactly-once must not repeat them.
		want = append(want, d.wave("leaving", partitions)...)
		first.stop()
		want = append(want, d.wave("second", partitions)...)
		d.requireDelivered(d.name, want)
		await(t, "pending records", partitions, second.pending)
		second.requireMetadataAccepted()
		second.stop()
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// withBothGuarantees returns the deployment configured with carry and exactly-once. The delay topic's retention is then one day.
func (d *deployment) withBothGuarantees() *deployment {
	d.t.Helper()
	d.retain(24 * time.Hour)
	return d.with("-delay]", "-delay], carry: true").exactlyOnce()
}

// retain sets the retention of the delay topic. Do not raise it and then write records that the earlier value would
// delete: the broker's retention check may still use that value.
func (d *deployment) retain(retention time.Duration) {
	d.t.Helper()
	testkafka.SetTopicConfig(d.t, d.broker, d.name+"-delay", "retention.ms", strconv.FormatInt(retention.Milliseconds(), 10))
}

// halfRetained writes one record to each partition. Each record is 13 hours old and has a delay of 30 days.
func (d *deployment) halfRetained(partitions int) {
	d.t.Helper()
	var records []*kgo.Record
	for p := range partitions {
		r := d.delayed(p, "old", 30*24*time.Hour)
		r.Timestamp = d.now().Add(-13 * time.Hour)
		records = append(records, r)
	}
	d.produce(records...)
}

// written counts the offsets of the delay topic.
func (d *deployment) written() (n int) {
	d.t.Helper()
	ends, err := testkafka.Admin(d.t, d.broker).ListEndOffsets(d.t.Context(), d.name+"-delay")
	require.NoError(d.t, err)
	ends.Each(func(o kadm.ListedOffset) { n += int(o.Offset) })
	return n
}
