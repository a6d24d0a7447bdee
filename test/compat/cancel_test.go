//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func named(r *kgo.Record, name string) *kgo.Record {
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: "delay-name", Value: []byte(name)})
	return r
}

// formats waits until the commits cover the whole delay topic, and counts them by metadata format, such as "ds1".
func (d *deployment) formats() map[string]int {
	d.t.Helper()
	topic := d.name + "-delay"
	ends, err := testkafka.Admin(d.t, d.broker).ListEndOffsets(d.t.Context(), topic)
	require.NoError(d.t, err)
	var formats map[string]int
	await(d.t, "partitions committed to their end", len(ends[topic]), func() (n int) {
		formats = map[string]int{}
		for partition, c := range testkafka.Committed(d.t, d.broker, d.name, topic) {
			formats[c.Metadata[:min(3, len(c.Metadata))]]++
			if set, err := offset.Decode(c.Metadata, offset.TopicID{}, c.Offset); err == nil && set.Reached() == ends[topic][partition].Offset {
				n++
			}
		}
		return n
	})
	return formats
}

func TestRollbackAfterCancelsResendsNothing(t *testing.T) {
	t.Parallel()
	v010 := needRelease(t, "0.1.0")
	d := deploy(t, 1, "")
	d.produce(named(d.delayed(0, "pending", time.Hour), "pending")) // keeps the committed offset at 0
	var records []*kgo.Record
	var want []string
	for i := range 90 {
		name := fmt.Sprint("order-", i)
		soon := named(d.delayed(0, name, time.Duration(i*37%300)*time.Millisecond), name)
		// Version 0.1.0 ignores cancels, so the records to be cancelled must not fall due during the test.
		victim := named(d.delayed(0, "victim", time.Hour), name)
		victim.Key = soon.Key
		switch i % 3 {
		case 0:
			records, want = append(records, soon), append(want, name)
		case 1:
			records, want = append(records, victim, soon), append(want, name)
		case 2:
			records = append(records, victim, d.record("-delay", 0, name, "delay-cancel", name))
		}
	}
	d.produce(records...)
	s := d.start(current, "run")
	d.requireDelivered(d.name, want)
	await(t, "pending records", 1, s.pending)
	s.stop()
	require.Equal(t, map[string]int{"ds1": 1}, d.formats())
	d.requireDelivered(d.name+"-dlq", nil)

	s = d.start(v010, "run")
	want = append(want, d.wave("after", 1)...)
	d.requireDelivered(d.name, want)
	s.requireMetadataAccepted()
	s.stop()
	d.requireDelivered(d.name+"-dlq", nil)
}

// Version 0.1.0 keeps a record with a delay-name but no key pending. Later versions must dead-letter it, even though the
// commit from 0.1.0 marks the dead-lettered records around it as complete.
func TestKeylessRecordWithDelayNameMovesToDLQAfterUpgrade(t *testing.T) {
	t.Parallel()
	v010 := needRelease(t, "0.1.0")
	d := deploy(t, 1, "")
	keyless := named(d.delayed(0, "keyless", time.Hour), "order-1")
	keyless.Key = nil
	d.produce(d.delayed(0, "pending", time.Hour), keyless)
	refused := d.produce(d.record("-delay", 0, "malformed", "target-topic", d.name, "delay-ms", "soon"))
	s := d.start(v010, "run")
	want := d.wave("before", 1)
	d.requireDelivered(d.name, want)
	d.requireDelivered(d.name+"-dlq", refused)
	await(t, "pending records", 2, s.pending)
	s.stop()

	// The second start and the rollback read the commits that the upgrade wrote.
	for i, v := range []version{current, current, v010} {
		s = d.start(v, "run")
		want = append(want, d.wave(fmt.Sprint("after-", i), 1)...)
		d.requireDelivered(d.name, want)
		d.requireDelivered(d.name+"-dlq", append(refused, "keyless"))
		s.requireMetadataAccepted()
		s.stop()
	}
	letter := testkafka.ReadAll(t, d.broker, d.name+"-dlq", 2, timeout)[1]
	require.Contains(t, letter.Headers, kgo.RecordHeader{Key: "dlq-reason", Value: []byte("MALFORMED_HEADER")})
	require.Contains(t, letter.Headers, kgo.RecordHeader{Key: "dlq-name", Value: []byte("order-1")})
}
