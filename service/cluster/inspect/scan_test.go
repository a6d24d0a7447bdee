package inspect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCancelledRecordsAreNotReportedAtRiskFromRetention(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t) + "-delay"
		b.CreateTopic(topic, 1, map[string]string{"retention.ms": "86400000"})
		c := settings(t, b.Addrs()...)
		c.Sources = c.Sources[:1]
		c.Sources[0].Topics = []string{topic}
		c.Sources[0].Carry = "false"
		send := func(value []byte, headers ...string) int64 {
			r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: value, Timestamp: time.Now()}
			for i := 0; i < len(headers); i += 2 {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
			}
			return testkafka.Produce(t, b, r)[0].Offset
		}
		const threeDays = "259200000"
		send(nil, "target-topic", "a", "delay-ms", threeDays, "delay-name", "cancelled")
		send(nil, "target-topic", "a", "delay-ms", threeDays, "delay-name", "replaced")
		unnamed := send(nil, "target-topic", "a", "delay-ms", threeDays)
		require.Contains(t, about(findingsOf(t, c), preflight.IDPending, topic+"/0").Found, "3 pending records are at risk")

		send(nil, "delay-cancel", "cancelled")
		send(nil, "target-topic", "a", "delay-ms", "60000", "delay-name", "replaced")
		found := about(findingsOf(t, c), preflight.IDPending, topic+"/0").Found
		require.Contains(t, found, "1 pending record is at risk")
		require.Contains(t, found, "the oldest pending record (offset 2)")

		control := (&delay.Control{Topic: topic, TopicID: offset.TopicID{}.String(), Offsets: []int64{unnamed}}).Record()
		send(control.Value, delay.HeaderDelayControl, string(control.Headers[0].Value))
		require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDPending, topic).Severity)
	})
}
