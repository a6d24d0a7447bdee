package fetch

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/kafka/internal/connection"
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
