package cases

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// Apache Kafka never answers a produce request with POLICY_VIOLATION, so the fault is injected.
func TestPolicyViolationErrorLosesNoRecordOrPayload(t *testing.T) {
	if testing.Short() {
		t.Skip("throttles for longer than the producer's timeout")
	}
	t.Parallel()
	broker := testkafka.Fake(t)
	w := newTestEnv(t, broker)
	w.create("delay", "a", "dlq")
	const n = 20
	for i := range n {
		r := w.later("a", 0)
		r.Key, r.Value = []byte("k"), fmt.Append(nil, i)
		w.produce(r)
	}
	malformed := w.record("delay", "a", text("delay-ms", "soon"))
	malformed.Value = []byte("payload")
	w.produce(malformed)
	throttle := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.PolicyViolation, Count: -1})
	p := w.start()
	p.awaitDegraded("dead_letter_topic", true)
	throttle.Remove()
	p.awaitPending(0, waitTimeout)
	w.requireCount("dlq", 1)
	require.Equal(t, "payload", string(w.arrived("dlq", 1, waitTimeout)[0].Value))
	for i, r := range w.arrived("a", n, waitTimeout) {
		require.Equal(t, fmt.Sprint(i), string(r.Value))
	}
	w.requireCount("a", n)
}

func TestRecordThatFitsOnlyCompressedArrivesIntact(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	value := bytes.Repeat([]byte("invoice line "), 250_000)
	good, malformed := w.later("a", 0), w.record("delay", "a", text("delay-ms", "soon"))
	good.Value, malformed.Value = value, value
	client := testkafka.Client(t, w.broker, kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	require.NoError(t, client.ProduceSync(t.Context(), good, malformed).FirstErr())
	w.start()
	for _, topic := range []string{"dlq", "a"} {
		require.True(t, bytes.Equal(value, w.arrived(topic, 1, waitTimeout)[0].Value), topic)
	}
}
