package pending

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/schedules/manage"
)

func TestRunSearchFindsOnlyItsOwnPendingRunsUpToALimit(t *testing.T) {
	b := testkafka.Fake(t)
	for _, topic := range []string{"billing-delay", "mails-delay", "mails-retry", "charges-retry"} {
		b.CreateTopic(topic, 1, nil)
	}
	write := func(topic, key, headers string) {
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte{}}
		for header := range strings.FieldsSeq(headers) {
			name, value, _ := strings.Cut(header, "=")
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		testkafka.Produce(t, b, r)
	}
	write("billing-delay", "a", "schedule-time=1 target-topic=earlier delay-ms=1")
	write("billing-delay", "a", "schedule-time=2 target-topic=charges delay-ms=1")
	write("charges-retry", "a", "schedule-time=2 original-topic=charges target-group=g delay-ms=3600000")
	write("billing-delay", "a", "schedule-time=3 target-topic=charges delay-ms=3600000 delay-name=n")
	write("billing-delay", "a", "delay-cancel=n")
	write("charges-retry", "a", "schedule-time=4 original-topic=charges retry-count=99")
	write("billing-delay", "b", "schedule-time=5 target-topic=charges delay-ms=1")
	write("mails-delay", "a", "schedule-time=6 target-topic=mails delay-ms=1")
	write("mails-retry", "a", "schedule-time=7 original-topic=mails")
	c := config.Default()
	c.Kafka.Brokers = b.Addrs()
	s, err := New(c, Options{})
	require.NoError(t, err)
	defer s.Close()

	found, err := s.findRuns(t.Context(), "billing-delay", map[string]string{"a": "charges"}, 10)
	require.NoError(t, err)
	require.Len(t, found.Pending, 2)
	require.Equal(t, "earlier", found.Pending[manage.Run{Name: "a", Time: 1}].Target)
	require.True(t, found.Pending[manage.Run{Name: "a", Time: 2}].Retry)
	require.Equal(t, map[string]int64{"a": 3}, found.LastWritten)

	found, err = s.findRuns(t.Context(), "billing-delay", map[string]string{"a": "charges"}, 1)
	require.ErrorContains(t, err, "the search stopped at 1 ")
	require.Len(t, found.Pending, 1)
}
