package fetch

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func TestResponseMemoryIsFreedOnReleaseOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newResponseLimit(10), time.Now()
		first := l.acquire(t.Context(), 6)
		l.acquire(t.Context(), 4)
		first()
		first()
		l.acquire(t.Context(), 6)
		require.Zero(t, time.Since(began))

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		l.acquire(ended, 6)()
		l.acquire(t.Context(), 100)()
		require.Equal(t, countedFor, time.Since(began), "a response above the limit waits for all others")
	})
}

func used(l *responseLimit) bool {
	if !l.free.TryAcquire(l.bytes) {
		return true
	}
	l.free.Release(l.bytes)
	return false
}

// A response that nobody releases would hold up other streams until it expires.
func TestStreamsDoNotLeakResponseMemory(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		testkafka.NewWriter(t, b).Write(testkafka.Numbered(topic, 0, 0, 10)...)
		f := startFetcher(t, b, func(o *Options) { o.BufferBytes = 8 << 20 })
		f.quickLimit.expiry, f.refetchLimit.expiry = time.Hour, time.Hour

		lagging := f.Open(topic, 0, 0)
		batch := batchUntil(t, lagging, nil, func(b kafkaio.Batch) bool { return len(b.Records) > 0 })
		batch.GiveBack()
		empty := f.Open(topic, 1, 0)
		batch = <-empty.Batches()
		batch.GiveBack()
		unread := f.Open(topic, 0, 0)
		unread.Close()
		for batch := range f.Recall(topic, 0, [16]byte{}, []kafkaio.Range{{From: 2, Below: 5}}).Batches() {
			require.NoError(t, batch.Err)
		}
		require.Eventually(t, func() bool { return !used(f.quickLimit) && !used(f.refetchLimit) }, testkafka.Timeout, time.Millisecond)
	})
}

// The limit fits one response, so each stream can fetch only after the one before has given up its response.
func TestUnreadStreamsGiveUpTheirResponses(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitionBytes, n = 20_000, 12
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.SnappyCompression()} {
			topic := testkafka.UniqueName(t)
			b.CreateTopic(topic, 1, nil)
			client := testkafka.Client(t, b, kgo.ProducerBatchCompression(codec))
			value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 9_000) }
			for i := range n {
				require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value(i)}).FirstErr())
			}
			f := startFetcher(t, b, func(o *Options) { o.PartitionBytes, o.BufferBytes = partitionBytes, partitionBytes })
			f.quickLimit.expiry = time.Hour
			unread := f.Open(topic, 0, 0)
			require.Eventually(t, func() bool {
				var fetched dto.Metric
				return f.metrics.records.Write(&fetched) == nil && fetched.GetCounter().GetValue() > 0
			}, testkafka.Timeout, time.Millisecond)

			for _, s := range []kafkaio.Stream{f.Open(topic, 0, 0), unread} {
				next := 0
				batchUntil(t, s, nil, func(b kafkaio.Batch) bool {
					for _, r := range b.Records {
						require.Equal(t, value(next), r.Value)
						next++
					}
					b.GiveBack()
					return next == n
				})
			}
		}
	})
}

func TestBulkStreamUsesTheMemoryOfRefetches(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const batchBytes, records = 16 << 10, 200
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		writeKilobytes(t, b, batchBytes, testkafka.Numbered(topic, 0, 0, records))
		f := startFetcher(t, b, func(o *Options) {
			o.PartitionBytes = batchBytes
			o.MaxBytes = batchBytes
			o.BufferBytes = 8 * batchBytes
			o.RecallBytes = 4 * batchBytes
		})
		f.quickLimit.expiry = time.Hour
		f.refetchLimit.expiry = time.Hour
		s := f.Open(topic, 0, 0).(kafkaio.BulkStream)
		// read returns a batch that was fetched after its call. It skips one that waited for copyAfter, which holds no response.
		read := func() (batch kafkaio.Batch) {
			for range 3 {
				batch.GiveBack()
				batch = batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return len(b.Records) > 0 && b.Release != nil })
			}
			return batch
		}

		s.SetBulk(true)
		held := read()
		require.True(t, used(f.refetchLimit))
		require.False(t, used(f.quickLimit))
		held.GiveBack()

		s.SetBulk(false)
		read()
		require.True(t, used(f.quickLimit))
		require.False(t, used(f.refetchLimit))
	})
}

func TestLentRecordsOfPrefetchOutlastLaterResponses(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const batchBytes, records = 16 << 10, 200
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		writeKilobytes(t, b, batchBytes, testkafka.Numbered(topic, 0, 0, records))
		f := startFetcher(t, b, func(o *Options) {
			o.PartitionBytes = batchBytes
			o.BufferBytes = 8 << 20
		})
		f.refetchLimit.expiry = time.Hour
		_, copies := refetchAll(t, f.Recall(topic, 0, anyTopic, []kafkaio.Range{{Below: records}}))

		var batches []kafkaio.Batch
		var lent []delay.Record
		for batch := range f.Recall(topic, 0, anyTopic, []kafkaio.Range{{Below: records, Deadline: time.Now()}}).Batches() {
			require.NoError(t, batch.Err)
			batches = append(batches, batch)
			lent = append(lent, batch.Records...)
		}
		require.Equal(t, valuesOf(copies), valuesOf(lent))
		for _, batch := range batches {
			batch.GiveBack()
		}
		require.False(t, used(f.refetchLimit))
	})
}
