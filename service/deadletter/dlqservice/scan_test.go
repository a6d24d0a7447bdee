package dlqservice

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

func startScanner(t *testing.T, b testkafka.Endpoint, o deadletter.ScanOptions) *deadletter.Scanner {
	t.Helper()
	c := settings(t, b.Addrs()...)
	admin, err := setup.Admin(c)
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	fetcher, err := setup.Fetcher(c)
	require.NoError(t, err)
	t.Cleanup(fetcher.Close)
	return deadletter.NewScanner(o, fetcher, lister{metadata{admin}, c})
}

// written loads dead letters that another framework's library wrote (see test/dialects), and moves them to
// another topic.
func written(t *testing.T, file, from, to string, partition int32) []*kgo.Record {
	t.Helper()
	text, err := os.ReadFile("../../../delay/testdata/" + file + ".json")
	require.NoError(t, err)
	var golden struct {
		Records []struct {
			Topic, Key, Value string
			Headers           []struct {
				Name      string
				Text, Hex *string
			}
		}
	}
	require.NoError(t, json.Unmarshal(text, &golden))
	var records []*kgo.Record
	for _, g := range golden.Records {
		if g.Topic != from {
			continue
		}
		r := &kgo.Record{Topic: to, Partition: partition, Key: []byte(g.Key), Value: []byte(g.Value)}
		for _, h := range g.Headers {
			as := kgo.RecordHeader{Key: h.Name}
			if h.Text != nil {
				as.Value = []byte(*h.Text)
			}
			if h.Hex != nil {
				as.Value, err = hex.DecodeString(*h.Hex)
				require.NoError(t, err)
			}
			r.Headers = append(r.Headers, as)
		}
		records = append(records, r)
	}
	require.NotEmpty(t, records)
	return records
}

func ownLetter(topic string, partition int32, message string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: partition, Key: []byte("k"), Value: []byte(`{"amount": 12}`), Headers: []kgo.RecordHeader{
		{Key: delay.HeaderDLQReason, Value: []byte(delay.ReasonNonRetryable)},
		{Key: delay.HeaderLastErrorClass, Value: []byte("CardRefused")},
		{Key: delay.HeaderLastErrorMsg, Value: []byte(message)},
	}}
}

func TestScanReadsSpringAndConnectDLQs(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t) + "-dlq"
		b.CreateTopic(topic, 3, nil)
		spring := written(t, "spring-kafka", "payments-failed", topic, 0)
		connect := written(t, "connect", "payments-failed", topic, 0)
		testkafka.ProduceTo(t, b, append(spring, connect...)...)
		// The last offset of the partition is the marker of a transaction.
		w := testkafka.Client(t, b, kgo.TransactionalID(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			require.NoError(t, w.BeginTransaction())
			require.NoError(t, w.ProduceSync(t.Context(), ownLetter(topic, 1, "card 4711 refused"), ownLetter(topic, 1, "card 4712 refused")).FirstErr())
			require.NoError(t, w.EndTransaction(t.Context(), end))
		}
		s := startScanner(t, b, deadletter.ScanOptions{Topics: []string{topic}})

		groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
		require.NoError(t, err)
		classes := map[string]int64{}
		for _, g := range groups {
			classes[g.Class] += g.Count
		}
		require.Equal(t, map[string]int64{
			"java.lang.IllegalStateException":               int64(len(spring)),
			"org.apache.kafka.connect.errors.DataException": int64(len(connect)),
			"CardRefused": 2,
		}, classes)

		l, err := s.List(t.Context(), deadletter.Filter{Classes: []string{"DataException", "IllegalStateException"}}, deadletter.Order{})
		require.NoError(t, err)
		require.Len(t, l.Incidents, len(spring)+len(connect))
		for _, i := range l.Incidents {
			require.Equal(t, "payments", i.Born.Topic)
			require.NotZero(t, i.TopicID)
			require.WithinDuration(t, time.Now(), i.Died, time.Minute)
		}
		shown, err := s.Show(t.Context(), delay.Position{Topic: topic, Partition: 1, Offset: 1})
		require.NoError(t, err)
		require.Equal(t, recordview.FormJSON, shown.Value.Form)
		shown, err = s.Show(t.Context(), delay.Position{Topic: topic, Partition: 1, Offset: 2})
		require.NoError(t, err)
		require.Contains(t, shown.Gone, "marker")
	})
}

func TestScanWithSinceFilterDoesNotReadOlderRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t) + "-dlq"
		b.CreateTopic(topic, 1, nil)
		now := time.Now()
		for i := range 48 {
			r := ownLetter(topic, 0, "late")
			r.Timestamp = now.Add(time.Duration(i-47) * time.Hour)
			testkafka.ProduceTo(t, b, r)
		}
		var last deadletter.ScanStatus
		s := startScanner(t, b, deadletter.ScanOptions{Topics: []string{topic}, Progress: func(p deadletter.ScanStatus) { last = p }})
		n, err := s.Count(t.Context(), deadletter.Filter{Since: now.Add(-90 * time.Minute)})
		require.NoError(t, err)
		require.EqualValues(t, 2, n)
		require.Equal(t, deadletter.ScanStatus{Records: 2, Share: 1}, last)
	})
}

func TestScanFailsIfBrokersDoNotAnswer(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	fake := testkafka.Fake(t)
	fake.CreateTopic("a-dlq", 1, nil)
	testkafka.ProduceTo(t, fake, ownLetter("a-dlq", 0, "x"))
	release := make(chan struct{})
	defer close(release)
	fake.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		fake.SleepControl(func() { <-release })
		return nil, nil, false
	})
	s := startScanner(t, fake, deadletter.ScanOptions{Topics: []string{"*-dlq"}, Patience: 2 * time.Second})
	_, err := s.Count(t.Context(), deadletter.Filter{})
	require.ErrorContains(t, err, "a-dlq/0")
	require.NotContains(t, err.Error(), "no answer in time", "the scan waited for the fetch to time out")
}
