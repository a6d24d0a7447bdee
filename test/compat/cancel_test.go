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

// Version 0.1.0 keeps a record with a delay-name but no key pending. Later versions must dead-letter it, even though the
// commit from 0.1.0 marks the dead-lettered records around it as complete.
func TestKeylessRecordWithDelayNameMovesToDLQAfterUpgrade(t *testing.T) {
	eachRelease(t, only("0.1.0"), func(t *testing.T, v010 version) {
		d := v010.deploy(t, 1, "")
		var want, refused []string
		d.stored(v010, func() {
			keyless := named(d.delayed(0, "keyless", time.Hour), "order-1")
			keyless.Key = nil
			d.produce(d.delayed(0, "pending", time.Hour), keyless)
			refused = d.produce(d.record("-delay", 0, "malformed", "target-topic", d.name, "delay-ms", "soon"))
			s := d.start(v010, "run")
			want = d.wave("before", 1)
			d.requireDelivered(d.name, want)
			d.requireDelivered(d.name+"-dlq", refused)
			await(t, "pending records", 2, s.pending)
			s.stop()
		}, &want, &refused)

		for i := range 2 { // The second start reads the commit of the first.
			s := d.start(current, "run")
			want = append(want, d.wave(fmt.Sprint("after-", i), 1)...)
			d.requireDelivered(d.name, want)
			d.requireDelivered(d.name+"-dlq", append(refused, "keyless"))
			s.requireMetadataAccepted()
			s.stop()
		}
		letter := testkafka.ReadAll(t, d.broker, d.name+"-dlq", 2, timeout)[1]
		require.Contains(t, letter.Headers, kgo.RecordHeader{Key: "dlq-reason", Value: []byte("MALFORMED_HEADER")})
		require.Contains(t, letter.Headers, kgo.RecordHeader{Key: "dlq-name", Value: []byte("order-1")})
	})
}
