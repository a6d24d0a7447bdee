package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// delay/testdata/streams.json shows that Kafka Streams appends its headers in this way.
func TestRecordMadeFromKafkaStreamsRetryIsNotSentToRetrysTopic(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("orders", "orders-retry", "orders-dlq")
	w.start("sources:\n  - {topics: [" + w.topic("orders-retry") + "], retry: {steps: [1s], jitter: 0}}")
	failedIn := func(topics ...string) *kgo.Record {
		r := w.record("orders-retry", "")
		r.Value = []byte(topics[len(topics)-1])
		for _, topic := range topics {
			r.Headers = append(r.Headers, text("__streams.errors.exception", "java.lang.IllegalStateException"),
				text("__streams.errors.topic", w.topic(topic)), text("__streams.errors.partition", "0"), text("__streams.errors.offset", "7"))
		}
		return r
	}
	w.produce(failedIn("orders", "orders-app-billed-repartition"), failedIn("orders", "invoices"), failedIn("orders", "orders"))

	require.Equal(t, "orders", string(w.arrived("orders", 1, waitTimeout)[0].Value))
	due := ms(w.arrived("orders-retry", 3, waitTimeout)[0]) + 1000
	for _, letter := range w.arrived("orders-dlq", 2, waitTimeout) {
		require.Equal(t, "MALFORMED_HEADER", header(letter, "dlq-reason"))
		require.Contains(t, header(letter, "dlq-detail"), "do not copy failure headers to other records")
		require.GreaterOrEqual(t, ms(letter), due)
	}
}
