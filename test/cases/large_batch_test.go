package cases

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestLargeBatchIsReadOnceDecompressionLimitIsRaised(t *testing.T) {
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.produce(w.later("a", 0))
	const n = 4
	value := make([]byte, 900_000)
	client := testkafka.Client(t, w.broker, kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.ProducerBatchMaxBytes(4<<20))
	// Write one record first, so that the client has the topic's metadata. Otherwise it may split the n records into batches.
	for _, values := range []int{1, n} {
		written := kgo.AbortingFirstErrPromise(client)
		for i := range values {
			r := w.later("a", 0)
			r.Key, r.Value = fmt.Append(nil, i), value
			client.Produce(t.Context(), r, written.Promise())
		}
		require.NoError(t, client.Flush(t.Context()))
		require.NoError(t, written.Err())
	}
	w.produce(w.later("a", 0))

	t.Setenv("SCHEDULER_KAFKA_MAX_DECOMPRESSED_BATCH", "2MiB")
	p := w.start()
	p.awaitDegraded("batch_too_large", true)
	w.arrived("a", 2, waitTimeout)
	p.stop()
	w.requireCount("a", 2)

	t.Setenv("SCHEDULER_KAFKA_MAX_DECOMPRESSED_BATCH", "4MiB")
	p = w.start()
	ids := map[string]bool{}
	for _, r := range w.arrived("a", n+3, waitTimeout) {
		ids[header(r, "delay-id")] = true
	}
	require.Len(t, ids, n+3)
	require.False(t, p.degraded("batch_too_large"))
	p.stop()
	w.requireCount("a", n+3)
	w.requireCount("dlq", 0)
}
