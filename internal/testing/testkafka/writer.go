package testkafka

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// WriteBatch writes records in order, each to its Partition. A partition's records go in one batch if they fit.
func WriteBatch(t testing.TB, b Endpoint, records ...*kgo.Record) {
	t.Helper()
	NewWriter(t, b).Write(records...)
}

// Writer writes each record to the partition in its Partition field. It keeps its connections open, so it still works when the
// broker refuses new ones.
type Writer struct {
	T      testing.TB
	Client *kgo.Client
}

func NewWriter(t testing.TB, b Endpoint, opts ...kgo.Opt) Writer {
	t.Helper()
	opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(20*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	return Writer{t, Client(t, b, opts...)}
}

func (w Writer) Write(records ...*kgo.Record) {
	w.T.Helper()
	require.NoError(w.T, w.Client.ProduceSync(w.T.Context(), records...).FirstErr())
}

// Numbered returns n records whose values are consecutive numbers, beginning with first.
func Numbered(topic string, partition int32, first, n int) []*kgo.Record {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Appendf(nil, "%d", first+i)}
	}
	return records
}

// TxnWriter is a transactional producer that writes to partition 0 of one topic.
type TxnWriter struct {
	t      testing.TB
	Client *kgo.Client
	topic  string
	Open   bool
}

func NewTxnWriter(t testing.TB, b Endpoint, topic string) *TxnWriter {
	t.Helper()
	client := Client(t, b, kgo.TransactionalID(UniqueName(t)),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	return &TxnWriter{t: t, Client: client, topic: topic}
}

func (w *TxnWriter) Begin() {
	require.NoError(w.t, w.Client.BeginTransaction())
	w.Open = true
}

func (w *TxnWriter) Write(value int) {
	record := &kgo.Record{Topic: w.topic, Value: fmt.Append(nil, value)}
	require.NoError(w.t, w.Client.ProduceSync(w.t.Context(), record).FirstErr())
}

func (w *TxnWriter) End(how kgo.TransactionEndTry) {
	require.NoError(w.t, w.Client.EndTransaction(w.t.Context(), how))
	w.Open = false
}

func DeleteRecords(t testing.TB, b Endpoint, topic string, before int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, Partition: 0, At: before, LeaderEpoch: -1})
	resp, err := Admin(t, b).DeleteRecords(t.Context(), offsets)
	require.NoError(t, err)
	require.NoError(t, resp.Error())
}

// ReadExactly reads a topic and requires that it has exactly n records. It checks the end offsets, so it also
// notices duplicates.
func ReadExactly(t testing.TB, e Endpoint, topic string, n int) []*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	admin := Admin(t, e)
	ends, err := admin.ListEndOffsets(ctx, topic)
	for (err != nil || ends.Error() != nil) && ctx.Err() == nil { // Retry, because a fault that the test injected may still be active.
		ends, err = admin.ListEndOffsets(ctx, topic)
	}
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	total := 0
	ends.Each(func(o kadm.ListedOffset) { total += int(o.Offset) })
	require.Equal(t, n, total, "records in the log of %s", topic)
	records := ReadAll(t, e, topic, n, 30*time.Second)
	require.Len(t, records, n)
	return records
}

// MoveLeader moves partition 0 to the other node of a two-node cluster, and returns the new leader epoch.
func MoveLeader(t *testing.T, b *FakeCluster, topic string) int32 {
	t.Helper()
	require.NoError(t, b.MoveTopicPartition(topic, 0, 1-b.Leader(topic, 0)))
	return LeaderEpoch(t, b, topic)
}

func LeaderEpoch(t *testing.T, b *FakeCluster, topic string) int32 {
	t.Helper()
	m, err := Admin(t, b).Metadata(t.Context(), topic)
	require.NoError(t, err)
	return m.Topics[topic].Partitions[0].LeaderEpoch
}
