package fetch

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

func TestF33_SkipsTrailingTxnMarkers(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		w := testkafka.NewTxnWriter(t, b, topic)
		const n = 20
		for i := range n {
			w.Begin()
			w.Write(i)
			w.End(kgo.TryCommit)
		}

		s := startFetcher(t, b).Open(topic, 0, 0)
		var got []delay.Record
		last := batchUntil(t, s, &got, func(b kafkaio.Batch) bool { return b.Next == 2*n })
		require.Equal(t, int64(2*n), last.LogEnd, "the last offset is a marker, and passed")
		require.Len(t, got, n)
		for i, r := range got {
			require.Equal(t, int64(2*i), r.Offset)
		}
	})
}

func TestF33_OpenTxnHidesRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		w := testkafka.NewTxnWriter(t, b, topic)
		w.Begin()
		w.Write(1)

		s := startFetcher(t, b).Open(topic, 0, 0)
		first := batchUntil(t, s, nil, func(kafkaio.Batch) bool { return true })
		require.Empty(t, first.Records)
		require.Zero(t, first.LogEnd, "undecided records are beyond the stable end")
		w.End(kgo.TryCommit)
		require.Equal(t, []string{"1"}, valuesOf(readN(t, s, 1)))
	})
}

// The test interleaves the transactions of several producers at random, and compares our reading with
// franz-go's.
func TestF33_AbortedRecordsAreNotRead(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		seed := testseed.Get(t)
		rng := rand.New(rand.NewPCG(seed, 0))
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		writers := []*testkafka.TxnWriter{testkafka.NewTxnWriter(t, b, topic), testkafka.NewTxnWriter(t, b, topic), testkafka.NewTxnWriter(t, b, topic)}
		value := 0
		for range 60 {
			w := writers[rng.IntN(len(writers))]
			switch {
			case !w.Open:
				w.Begin()
			case rng.IntN(3) == 0:
				w.End(kgo.TransactionEndTry(rng.IntN(2) == 0))
				continue
			}
			for range 1 + rng.IntN(3) {
				w.Write(value)
				value++
			}
		}
		for _, w := range writers {
			if w.Open {
				w.End(kgo.TryAbort)
			}
		}
		testkafka.WriteBatch(t, b, &kgo.Record{Topic: topic, Value: []byte("last")})

		want := readCommitted(t, b, topic, "last")
		s := startFetcher(t, b).Open(topic, 0, 0)
		var got []delay.Record
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool { return b.Next == b.LogEnd })
		require.Equal(t, want, valuesOf(got))

		// Starting at any offset gives the same records from there on.
		for range 10 {
			from := rng.IntN(len(got))
			s := startFetcher(t, b).Open(topic, 0, got[from].Offset)
			require.Equal(t, want[from:], valuesOf(readN(t, s, len(want)-from)))
			s.Close()
		}
	})
}

func TestF33_DeletedRecordsAreCountedAsLost(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 10)...)
		testkafka.DeleteRecords(t, b, topic, 6)

		f := startFetcher(t, b)
		s := f.Open(topic, 0, 2)
		gap := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Lost > 0 })
		require.Equal(t, int64(4), gap.Lost)
		require.Equal(t, int64(6), gap.Next)
		require.Equal(t, int64(6), gap.LogStart)
		require.NoError(t, gap.Err)
		require.Equal(t, []int64{6, 7, 8, 9}, offsetsOf(readN(t, s, 4)))

		// A stream without an offset starts at the log start and reports no loss.
		s = f.Open(topic, 0, -1)
		var got []delay.Record
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool {
			require.Zero(t, b.Lost)
			return b.Next == 10
		})
		require.Equal(t, []int64{6, 7, 8, 9}, offsetsOf(got))
	})
}

func TestF33_FetchResumesAtLogEndIfAllRecordsAreDeleted(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 10)...)
		testkafka.DeleteRecords(t, b, topic, 10)

		s := startFetcher(t, b).Open(topic, 0, 3)
		gap := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Lost > 0 })
		require.Equal(t, int64(7), gap.Lost)
		require.Equal(t, int64(10), gap.Next)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 10, 1)...)
		require.Equal(t, []int64{10}, offsetsOf(readN(t, s, 1)))
	})
}

func TestFetchPastEndReportsTruncation(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 5)...)

		s := startFetcher(t, b).Open(topic, 0, 1000)
		cut := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Truncated })
		require.Equal(t, int64(5), cut.Next)
		require.Zero(t, cut.Lost)
		require.Empty(t, cut.Records)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 5, 1)...)
		require.Equal(t, []int64{5}, offsetsOf(readN(t, s, 1)))
	})
}

// readCommitted reads a topic with franz-go, up to the record with the value last.
func readCommitted(t testing.TB, b testkafka.Endpoint, topic, last string) []string {
	t.Helper()
	client := testkafka.Client(t, b, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var values []string
	for len(values) == 0 || values[len(values)-1] != last {
		fetches := client.PollFetches(t.Context())
		require.NoError(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

func TestLongOpenTransactionIsReportedWithProducerID(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, &kgo.Record{Topic: topic, Value: []byte("before")})
		w := testkafka.NewTxnWriter(t, b, topic)
		w.Begin()
		w.Write(1)
		id, _, err := w.Client.ProducerID(t.Context())
		require.NoError(t, err)

		s := startFetcher(t, b, func(o *Options) { o.HangingAfter = 100 * time.Millisecond }).Open(topic, 0, 0)
		batch := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Hanging != nil })
		hanging := batch.Hanging
		require.EqualValues(t, 1, hanging.Offset)
		require.Equal(t, id, hanging.ProducerID)
		require.Positive(t, batch.HangingSince)
		require.GreaterOrEqual(t, hanging.Open, 100*time.Millisecond)
		w.End(kgo.TryAbort)
		batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Hanging == nil })
	})
}
