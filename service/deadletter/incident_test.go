package deadletter_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter"
)

func TestIncidentOmitsPayload(t *testing.T) {
	born := &delay.Record{Topic: "orders", Partition: 3, Offset: 17, Key: []byte("customer-7"), Value: make([]byte, 1000)}
	f := delay.Failure{Class: "Timeout", Message: "no answer to payment-1", At: noon.UnixMilli(), Group: "billing", Topic: "orders"}
	out := f.DeadLetter(born, "orders-dlq", delay.ReasonNonRetryable)
	log := deadletter.Log{Cluster: "c", TopicID: offset.TopicID{1}, Topic: "orders-dlq", Partition: 1}
	rec := &delay.Record{Offset: 42, Timestamp: 1, Key: out.Key, Value: out.Value, Headers: out.Headers}

	i := deadletter.NewIncident(log, rec)

	require.Greater(t, i.Size, 1100)
	require.Equal(t, log, i.Log())
	id, _ := deadletter.GroupOf(&i)
	require.Equal(t, deadletter.Incident{
		Cluster: "c", TopicID: offset.TopicID{1}, Position: delay.Position{Topic: "orders-dlq", Partition: 1, Offset: 42}, Group: id,
		State: deadletter.Open, Died: noon, Key: []byte("customer-7"), Size: i.Size, Reason: delay.ReasonNonRetryable,
		Detail: "Timeout: no answer to payment-1", Class: "Timeout", Message: "no answer to payment-1", Attempts: 1, TargetGroup: "billing",
		Born: delay.Position{Topic: "orders", Partition: 3, Offset: 17}, Previous: delay.Position{Topic: "orders", Partition: -1, Offset: -1}, FirstFailure: noon,
	}, i)
	rec.Key[0] = 'X'
	require.Equal(t, "customer-7", string(i.Key), "the record's memory is used again")

	b, err := json.Marshal(i)
	require.NoError(t, err)
	var back deadletter.Incident
	require.NoError(t, json.Unmarshal(b, &back))
	i.Cluster, i.TopicID = "", offset.TopicID{}
	require.Equal(t, i, back)
}

func TestIncidentAlwaysEncodesAsJSON(t *testing.T) {
	for _, v := range []string{"9223372036854775807", "253402300800000", "x", "\x1b[2J"} {
		rec := &delay.Record{Timestamp: 1<<63 - 1, Headers: []delay.Header{
			{Key: []byte("dlq-time"), Value: []byte(v)},
			{Key: []byte("first-failure-time"), Value: []byte(v)},
			{Key: []byte("replay-time"), Value: []byte(v)},
			{Key: []byte("original-topic"), Value: []byte(v)},
			{Key: []byte("last-error-msg"), Value: []byte(v)},
		}}
		i := deadletter.NewIncident(deadletter.Log{Topic: "a-dlq"}, rec)
		_, err := json.Marshal(i)
		require.NoError(t, err)
		require.Equal(t, time.Time{}, i.Died)
	}
}

func TestIncidentCauseIsConsumersErrorOnlyIfConsumerFailed(t *testing.T) {
	i := deadletter.Incident{Reason: delay.ReasonMaxRetryExceeded, Detail: "5 attempts are allowed", Message: "no answer"}
	require.Equal(t, "no answer", i.Cause())
	i.Reason = delay.ReasonUnknownTopic
	require.Equal(t, "5 attempts are allowed", i.Cause())
	i.Reason, i.Message = delay.ReasonMaxRetryExceeded, ""
	require.Equal(t, "5 attempts are allowed", i.Cause())
}

func BenchmarkNewIncident(b *testing.B) {
	f := delay.Failure{Class: "Timeout", Message: "no answer to payment-1 after 5000 ms", Stack: "at x", At: noon.UnixMilli(), Group: "billing", Topic: "orders"}
	out := f.DeadLetter(&delay.Record{Topic: "orders", Key: []byte("customer-7"), Value: make([]byte, 200)}, "orders-dlq", delay.ReasonNonRetryable)
	rec := &delay.Record{Offset: 42, Timestamp: 1, Key: out.Key, Value: out.Value, Headers: out.Headers}
	b.ReportAllocs()
	for b.Loop() {
		deadletter.NewIncident(deadletter.Log{Topic: "orders-dlq"}, rec)
	}
}
