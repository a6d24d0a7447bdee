package delay_test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// goldenRecord is a failed record that another framework's real library wrote; see test/dialects.
type goldenRecord struct {
	Topic     string
	Partition int32
	Offset    int64
	Timestamp int64
	Key       *string
	Value     *string
	Headers   []struct {
		Name      string
		Text, Hex *string
	}
}

func (g goldenRecord) record(t *testing.T) *delay.Record {
	t.Helper()
	rec := &delay.Record{Topic: g.Topic, Partition: g.Partition, Offset: g.Offset, Timestamp: g.Timestamp}
	if g.Key != nil {
		rec.Key = []byte(*g.Key)
	}
	if g.Value != nil {
		rec.Value = []byte(*g.Value)
	}
	for _, h := range g.Headers {
		as := delay.Header{Key: []byte(h.Name)}
		if h.Text != nil {
			as.Value = []byte(*h.Text)
		}
		if h.Hex != nil {
			var err error
			as.Value, err = hex.DecodeString(*h.Hex)
			require.NoError(t, err)
		}
		rec.Headers = append(rec.Headers, as)
	}
	return rec
}

// readGolden returns the records of a golden file by topic, in order of attempt.
func readGolden(t *testing.T, name string) map[string][]*delay.Record {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	var file struct{ Records []goldenRecord }
	require.NoError(t, json.Unmarshal(text, &file))
	records := map[string][]*delay.Record{}
	for _, g := range file.Records {
		records[g.Topic] = append(records[g.Topic], g.record(t))
	}
	return records
}

// golden lists the expected parse results for each topic of each golden file.
var golden = []struct {
	file, topic string
	target      string
	attempts    []int32
	class       string
	message     string // a substring of the error message
}{
	{"dotted", "payments-failed", "payments", []int32{2}, "IllegalStateException", noAnswer},
	{"spring-kafka", "payments-failed", "payments", []int32{1}, illegalState, noAnswer},
	{"spring-kafka", "payments-failed-again", "payments", []int32{1}, illegalState, noAnswer},
	{"spring-kafka-retry-topics", "payments-retry", "payments", []int32{1, 2}, illegalState, noAnswer},
	{"spring-kafka-retry-topics", "payments-dlt", "payments", []int32{3}, illegalState, noAnswer},
	{"connect", "payments-failed", "payments", []int32{1}, "org.apache.kafka.connect.errors.DataException", "found: java.lang.String"},
	{"connect", "payments-failed-again", "payments", []int32{1}, "org.apache.kafka.connect.errors.DataException", "found: java.lang.String"},
	{"spring-cloud-stream", "payments-failed", "payments", []int32{1}, "org.springframework.messaging.MessageHandlingException", noAnswer},
	{"spring-cloud-stream", "payments-failed-again", "payments", []int32{1}, "org.springframework.messaging.MessageHandlingException", noAnswer},
	{"smallrye", "payments-failed", "payments", []int32{1}, "io.smallrye.reactive.messaging.providers.ProcessingException", "Exception thrown when calling the method"},
	{"smallrye", "payments-failed-again", "payments", []int32{1}, "io.smallrye.reactive.messaging.providers.ProcessingException", "Exception thrown when calling the method"},
	{"smallrye", "orders_retry_100", "orders", []int32{1}, "io.smallrye.reactive.messaging.providers.ProcessingException", "Exception thrown when calling the method"},
	{"smallrye", "orders_retry_200", "orders", []int32{2}, "io.smallrye.reactive.messaging.providers.ProcessingException", "Exception thrown when calling the method"},
	{"smallrye", "orders-failed", "orders", []int32{3}, "io.smallrye.reactive.messaging.providers.ProcessingException", "Exception thrown when calling the method"},
	{"share-group", "dlq.copies-true", "payments", []int32{1}, "", "Offset rejected by client."},
}

const (
	illegalState = "java.lang.IllegalStateException"
	noAnswer     = "no answer to payment-1"
)

func TestOtherFrameworksHeadersGiveTargetAttemptAndError(t *testing.T) {
	read := map[string]bool{streamsGolden: true}
	for _, tt := range golden {
		file := "testdata/" + tt.file + ".json"
		read[file] = true
		records := readGolden(t, file)[tt.topic]
		require.Len(t, records, len(tt.attempts), "%s: %s", file, tt.topic)
		for i, rec := range records {
			t.Run(tt.file+" "+tt.topic, func(t *testing.T) {
				r := retryRules()
				r.AcceptBare = tt.file == "share-group"
				q := accept(t, r, rec)
				require.Equal(t, tt.target, q.Target)
				require.Equal(t, tt.attempts[i], q.Attempt)

				hs := delay.Pack(rec, &q, nil).DeadLetter(r, origin, "a-dlq", refused, now, nil).Headers
				requireHeader(t, hs, "original-topic", tt.target)
				requireHeader(t, hs, "original-partition", "1")
				requireHeader(t, hs, "original-offset", "0")
				class, _ := value(hs, "last-error-class")
				require.Equal(t, tt.class, class)
				message, _ := value(hs, "last-error-msg")
				require.Contains(t, message, tt.message)
			})
		}
	}
	files, err := filepath.Glob("testdata/*.json")
	require.NoError(t, err)
	require.Len(t, read, len(files), "each of %v is read", files)
}

const streamsGolden = "testdata/streams.json"

func TestRecordsThatKafkaStreamsMadeFromRetryConflict(t *testing.T) {
	want := map[string]struct{ target, conflict string }{
		"payment-1":                {"orders", ""},
		"invoice-repartitioned":    {"orders", "orders-app-billed-repartition"},
		"invoice-in-another-input": {"orders", "invoices"},
		"invoice-cleaned":          {"orders-app-cleaned-repartition", ""},
	}
	records := readGolden(t, streamsGolden)["orders-retry"]
	require.Len(t, records, 5)
	for _, rec := range records {
		for _, rec.Topic = range []string{"orders-retry", "shared-retry", "failures"} {
			t.Run(string(rec.Value)+" "+rec.Topic, func(t *testing.T) {
				w := want[string(rec.Value)]
				q := accept(t, retryRules(), rec)
				require.Equal(t, w.target, q.Target)
				require.Equal(t, illegalState, string(delay.ErrorClass(rec.Headers)))
				require.Equal(t, w.conflict != "", q.Conflict != nil)
				require.Equal(t, w.conflict != "", delay.ReadLetter(rec).Route.Doubt != "")
				if q.Conflict != nil {
					require.Contains(t, q.Conflict.Detail, `conflicts with __streams.errors.topic "`+w.conflict+`": do not copy failure headers`)
				}
			})
		}
	}
}

func TestSpringRetryHeadersGiveDueTimeAndTimeOfFirstFailure(t *testing.T) {
	for _, rec := range readGolden(t, "testdata/spring-kafka-retry-topics.json")["payments-retry"] {
		q := accept(t, retryRules(), rec)
		require.True(t, q.HasDue)
		require.InDelta(t, rec.Timestamp+200, q.Due, 5000, "it backs off for 200 ms")
		require.Greater(t, q.FirstFailure, rec.Timestamp-60_000)
		require.Less(t, q.FirstFailure, q.Due)
		require.False(t, retryRules().MeantForUs(rec.Headers), "its own consumer tries it again")
	}
}

func TestShareGroupDeadLetterLackingOriginalValueIsRefused(t *testing.T) {
	r := retryRules()
	r.AcceptBare = true
	ref := refuse(t, r, readGolden(t, "testdata/share-group.json")["dlq.copies-false"][0])
	require.Contains(t, ref.Detail, "errors.deadletterqueue.copy.record.enable")
}
