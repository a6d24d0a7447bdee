package fetch

import (
	"runtime"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestRefetchesHaveTheirOwnResponseSize(t *testing.T) {
	const addr = "127.0.0.1:1" // Nothing connects to it.
	o := Options{Options: connection.Options{Brokers: []string{addr}}, MaxBytes: 1 << 20, BufferBytes: 3 << 20, RecallBytes: 4 << 20}
	f, err := New(o, zap.NewNop(), nil)
	require.NoError(t, err)
	defer f.Close()
	n := newNode(f, addr)
	for partition := range int32(12) {
		n.enqueue(&partitionRequest{partition: partition, bytes: 1 << 20})
		n.enqueue(&partitionRequest{partition: partition, bytes: 1 << 20, refetch: true})
	}
	require.Len(t, n.quick.take(), 1)
	require.Len(t, n.refetch[0].take(), 4)
	require.EqualValues(t, 3<<20, f.quickLimit.bytes)
	require.EqualValues(t, 8<<20, f.refetchLimit.bytes)

	f.throttling.Observe(addr, time.Minute, time.Now())
	require.Len(t, n.refetch[0].take(), 1, "under a quota")
}

func TestRunningRefetchesDivideDecompressedResponse(t *testing.T) {
	f := &Fetcher{opts: Options{PartitionBytes: 1 << 20, RecallBytes: 4 << 20}}
	for running, wantMiB := range map[int32]int32{1: 4, 2: 2, 12: 1} {
		f.refetches.Store(running)
		require.Equal(t, wantMiB<<20, f.refetchPageBytes())
	}
}

func TestRefetchOfCompressedLogComesInSmallBatches(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const n, valueBytes, responseBytes = 100, 20_000, 100_000
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		client := testkafka.Client(t, b, kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		for range n {
			require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, valueBytes)}).FirstErr())
		}
		for _, deadline := range []time.Time{{}, time.Now().Add(time.Hour)} {
			f := startFetcher(t, b, func(o *Options) {
				o.MaxBytes = responseBytes
				o.PartitionBytes = responseBytes
			})
			batches, records := refetchAll(t, f.Recall(topic, 0, anyTopic, []kafkaio.Range{{Below: n, Deadline: deadline}}))
			require.Len(t, records, n)
			for _, batch := range batches {
				require.LessOrEqual(t, len(batch.Records), responseBytes/valueBytes+1)
			}
			var fetched dto.Metric
			require.NoError(t, f.metrics.refetchedBytes.Write(&fetched))
			const logBytes = n * valueBytes / 20
			require.Less(t, fetched.GetCounter().GetValue(), 2.5*logBytes)
		}
	})
}

func TestFewWantedRecordsDoNotKeepDecompressedBatch(t *testing.T) {
	records := make([]kmsg.Record, 10)
	for i := range records {
		records[i] = kmsg.Record{OffsetDelta: int32(i), Value: make([]byte, 1<<20)}
	}
	part := partOf(written(kmsg.RecordBatch{LastOffsetDelta: 9, Attributes: codecSnappy}, records...))
	liveHeap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // A sync.Pool keeps its contents through one collection.
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := liveHeap()
	p := decodePage("a", 0, 0, part, func(first, _ int64) bool { return first == 0 }, 0)
	require.Less(t, liveHeap()-before, int64(5<<20))
	require.Len(t, p.records, 1)
	require.Equal(t, records[0].Value, p.records[0].Value)
}
