package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

func TestReadersObeyDecompressionLimit(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	w := testkafka.Writer{T: t, Client: testkafka.Client(t, b, kgo.ProducerBatchCompression(kgo.GzipCompression()))}
	for _, value := range [][]byte{[]byte("before"), make([]byte, 200_000), []byte("after")} {
		w.Write(&kgo.Record{Topic: topic, Value: value})
	}
	o := serviceOptions(t, b, topic)
	o.MaxDecompressedBatch = 100_000

	f, err := fetch.New(fetch.Options{Options: o.forConnection()}, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	t.Cleanup(f.Close)
	refetch := f.Recall(topic, 0, offset.TopicID{}, []kafkaio.Range{{From: 1, Below: 2}})
	require.ErrorIs(t, (<-refetch.Batches()).Err, kafkaio.ErrBatchTooLarge)

	admin, err := kafkaadmin.New(o.forConnection())
	require.NoError(t, err)
	defer admin.Close()
	_, err = admin.FirstRecords(t.Context(), topic, map[int32]int64{0: 1})
	require.ErrorIs(t, err, kafkaio.ErrBatchTooLarge)
	_, err = admin.ReadRecord(t.Context(), topic, 0, 1)
	require.ErrorIs(t, err, kafkaio.ErrBatchTooLarge)

	s := startService(t, o, succeed)
	require.Contains(t, s.awaitStall(retry.StallBatchTooLarge), "offset 1")
	require.Eventually(t, func() bool { return s.called("before") == 1 }, testkafka.Timeout, 20*time.Millisecond)
	s.stop()
	require.Equal(t, 1, s.values())

	o.MaxDecompressedBatch = 300_000
	s = startService(t, o, succeed)
	require.Eventually(t, func() bool { return s.called("after") == 1 }, testkafka.Timeout, 20*time.Millisecond)
	require.Equal(t, 2, s.values())
}
