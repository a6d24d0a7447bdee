package dlqservice

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

func TestReplayWaitsForAPointersTopicButNotForItsACL(t *testing.T) {
	for name, c := range map[string]struct {
		fault kfake.Fault
		note  string
	}{
		"no leader for the fetch":   {fault: kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.NotLeaderForPartition, Count: 2}},
		"no leader for the offsets": {fault: kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.NotLeaderForPartition, Count: 2}},
		"no ACL":                    {kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed, Count: 1000}, "Read"},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t, kfake.SeedTopics(1, "orders", "orders-dlq", "orders-billing-redelivery"))
			d, s := replayOperations(t, b)
			sent := testkafka.Produce(t, b, &kgo.Record{Topic: "orders", Value: []byte("large")})[0]
			failure := delay.Failure{At: time.Now().UnixMilli(), Group: "billing", Topic: "orders"}
			out := failure.Pointer(&delay.Record{Topic: "orders", Timestamp: sent.Timestamp.UnixMilli(), Value: sent.Value}, "orders-dlq", delay.ReasonRecordTooLarge)
			pointer := &kgo.Record{Topic: out.Topic}
			for _, h := range out.Headers {
				pointer.Headers = append(pointer.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
			}
			testkafka.Produce(t, b, pointer)
			log := deadletter.Log{Cluster: "c", TopicID: topicID(t, b, out.Topic), Topic: out.Topic}
			incident := deadletter.NewIncident(log, &delay.Record{Headers: out.Headers})
			_, err := s.Add(t.Context(), []deadletter.Page{{Log: log, From: -1, Next: 1, Incidents: []deadletter.Incident{incident}}})
			require.NoError(t, err)
			c.fault.Topic = "orders"
			b.Fault(c.fault)

			done, err := d.Replay(t.Context(), deadletter.Request{}, nil)

			require.NoError(t, err)
			require.Equal(t, c.note == "", done.Sent == 1)
			incident, err = d.Get(t.Context(), incident.Position)
			require.NoError(t, err)
			require.Contains(t, incident.Note, c.note)
		})
	}
}
