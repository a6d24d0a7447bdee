package fetch

import (
	"crypto/rand"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// A backlog in due order is refetched in many short passes. None of them may discard most of its first response.
func TestConsecutiveRefetchesReadCompressedLogOnce(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const (
			records     = 200
			perPass     = 20
			valueBytes  = 40_000
			randomBytes = 4000
		)
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		client := testkafka.Client(t, b, kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		value := make([]byte, valueBytes)
		_, err := rand.Read(value[:randomBytes])
		require.NoError(t, err)
		for range records {
			require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr())
		}
		f := startFetcher(t, b, func(o *Options) {
			o.MaxBytes = 5 * valueBytes
			o.PartitionBytes = o.MaxBytes
		})
		for from := int64(0); from < records; from += perPass {
			pass := []kafkaio.Range{{From: from, Below: from + perPass, Deadline: time.Now().Add(time.Hour)}}
			_, got := refetchAll(t, f.Recall(topic, 0, anyTopic, pass))
			require.Len(t, got, perPass)
		}
		var fetched dto.Metric
		require.NoError(t, f.metrics.refetchedBytes.Write(&fetched))
		require.Less(t, fetched.GetCounter().GetValue()/(records*randomBytes), 1.4)
	})
}
