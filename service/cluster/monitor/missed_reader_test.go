package monitor

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

// The search runs beside a full budget, in a container that has room for little more.
func TestSearchOfCompressedLogTakesLittleMemory(t *testing.T) {
	const records, valueBytes = 60_000, 1000
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	client := testkafka.Client(t, b, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(256<<10))
	value := make([]byte, valueBytes)
	for range records {
		client.Produce(t.Context(), &kgo.Record{Topic: "a-delay", Value: value}, nil)
	}
	require.NoError(t, client.Flush(t.Context()))
	client.Close()
	c := config.Default()
	c.Kafka.Brokers = b.Addrs()
	fetcher, err := setup.SmallFetcher(c)
	require.NoError(t, err)
	defer fetcher.Close()
	liveHeap := func() int64 {
		runtime.GC()
		runtime.GC() // A sync.Pool keeps its contents through one collection.
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}

	before := liveHeap()
	var read, most int64
	err = kafkaReader{fetcher: fetcher}.read(t.Context(), "a-delay", 0, []kafkaio.Range{{Below: records}}, func(*delay.Record) bool {
		if read%5000 == 0 {
			most = max(most, liveHeap()-before)
		}
		read++
		return true
	})

	require.NoError(t, err)
	require.EqualValues(t, records, read)
	require.Less(t, most, int64(20<<20))
}
