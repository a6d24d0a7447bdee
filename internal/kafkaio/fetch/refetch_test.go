package fetch

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// anyTopic is the zero topic id, which matches every topic.
var anyTopic offset.TopicID

// single is the range of one offset.
func single(o int64) kafkaio.Range { return kafkaio.Range{From: o, Below: o + 1} }

// refetchAll reads a refetch stream to its end.
func refetchAll(t testing.TB, s kafkaio.Stream) (all []kafkaio.Batch, records []delay.Record) {
	t.Helper()
	deadline := time.NewTimer(testkafka.Timeout)
	defer deadline.Stop()
	for {
		select {
		case b, more := <-s.Batches():
			if !more {
				return all, records
			}
			require.NoError(t, b.Err)
			b.Records = clone.Records(b.Records)
			b.GiveBack()
			all, records = append(all, b), append(records, b.Records...)
		case <-deadline.C:
			require.FailNow(t, "the recall does not end")
		}
	}
}

func TestRefetchReturnsOnlyTheRequestedOffsets(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		w := testkafka.NewWriter(t, b)
		for i := range 10 {
			w.Write(testkafka.Numbered(topic, 0, 100*i, 100)...) // ten batches
		}
		f := startFetcher(t, b)
		ranges := []kafkaio.Range{
			{From: 0, Below: 2},
			single(50), single(51),
			{From: 180, Below: 420},
			{From: 500, Below: 900, Only: []int64{500, 610, 777, 899}},
			single(999),
		}
		all, records := refetchAll(t, f.Recall(topic, 0, anyTopic, ranges))
		var want []int64
		for _, r := range ranges {
			for o := r.From; o < r.Below; o++ {
				if r.Only == nil || slices.Contains(r.Only, o) {
					want = append(want, o)
				}
			}
		}
		require.Equal(t, want, offsetsOf(records))
		for i, batch := range all {
			require.Less(t, batch.From, batch.Next)
			require.EqualValues(t, 0, batch.LogStart)
			if i > 0 {
				require.GreaterOrEqual(t, batch.From, all[i-1].Next, "nothing is read twice")
			}
		}
		require.GreaterOrEqual(t, all[len(all)-1].Next, int64(1000))
	})
}

func TestConcurrentRefetchesEachGetOnlyTheirOwnRecords(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-dlq"))
	w := testkafka.NewWriter(t, fake)
	for i := range 40 {
		w.Write(testkafka.Numbered("orders-dlq", 0, 10*i, 10)...)
	}
	f := startFetcher(t, fake)
	streams := make([]kafkaio.Stream, 400)
	for i := range streams {
		streams[i] = f.Recall("orders-dlq", 0, anyTopic, []kafkaio.Range{single(int64(i))})
	}
	for i, s := range streams {
		_, records := refetchAll(t, s)
		require.Equal(t, []int64{int64(i)}, offsetsOf(records))
		require.Equal(t, []string{strconv.Itoa(i)}, valuesOf(records))
	}
}

func TestRefetchCanBeForcedToFetchEachOffsetSeparately(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	testkafka.WriteBatch(t, fake, testkafka.Numbered("orders-delay", 0, 0, 100)...)
	exact := func(o int64) kafkaio.Range { return kafkaio.Range{From: o, Below: o + 1, Exact: true} }
	all, records := refetchAll(t, startFetcher(t, fake).Recall("orders-delay", 0, anyTopic,
		[]kafkaio.Range{single(3), exact(10), exact(11), {From: 20, Below: 30}, exact(40)}))
	from := map[int64]bool{}
	for _, b := range all {
		from[b.From] = true
	}
	require.True(t, from[10] && from[11] && from[40], "one batch serves all of it, and is asked for again all the same")
	require.Equal(t, []int64{3, 10, 11, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 40}, offsetsOf(records))
}

func TestRefetchDeliversManyOffsetsInFewBatches(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	w := testkafka.NewWriter(t, fake)
	w.Write(testkafka.Numbered("orders-delay", 0, 0, 20_000)...)
	var ranges []kafkaio.Range
	for o := int64(0); o < 20_000; o += 2 {
		ranges = append(ranges, single(o))
	}
	all, records := refetchAll(t, startFetcher(t, fake).Recall("orders-delay", 0, anyTopic, ranges))
	require.Len(t, records, 10_000)
	require.Less(t, len(all), 1000)
}

func TestRefetchReadsLargeCompressedBatch(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		for p := range int32(2) {
			client := testkafka.Client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerLinger(50*time.Millisecond), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
			require.NoError(t, client.ProduceSync(t.Context(), testkafka.Numbered(topic, p, 0, 3000)...).FirstErr())
		}
		f := startFetcher(t, b)
		streams := []kafkaio.Stream{
			f.Recall(topic, 0, anyTopic, []kafkaio.Range{single(2999)}),
			f.Recall(topic, 1, anyTopic, []kafkaio.Range{single(1500), single(2998)}),
		}
		_, records := refetchAll(t, streams[0])
		require.Equal(t, []string{"2999"}, valuesOf(records))
		_, records = refetchAll(t, streams[1])
		require.Equal(t, []string{"1500", "2998"}, valuesOf(records))
	})
}

func TestRefetchSkipsAbortedRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		w := testkafka.NewTxnWriter(t, b, topic)
		w.Begin()
		w.Write(0)
		w.End(kgo.TryCommit) // The commit marker takes offset 1.
		w.Begin()
		w.Write(1) // This record takes offset 2, and its abort marker offset 3.
		w.End(kgo.TryAbort)
		w.Begin()
		w.Write(2) // This record takes offset 4.
		w.End(kgo.TryCommit)
		readCommitted(t, b, topic, "2") // A real broker writes the last marker after its answer.
		all, records := refetchAll(t, startFetcher(t, b).Recall(topic, 0, anyTopic, []kafkaio.Range{{From: 0, Below: 6}}))
		require.Equal(t, []int64{0, 4}, offsetsOf(records))
		require.EqualValues(t, 6, all[len(all)-1].Next)
	})
}

func TestRefetchReportsDeletedRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 10)...)
		testkafka.DeleteRecords(t, b, topic, 6)
		all, records := refetchAll(t, startFetcher(t, b).Recall(topic, 0, anyTopic, []kafkaio.Range{single(1), single(3), single(7)}))
		require.EqualValues(t, 6, all[0].LogStart)
		require.EqualValues(t, 1, all[0].From)
		require.NotZero(t, all[0].Lost)
		require.Equal(t, []int64{7}, offsetsOf(records))
	})
}

func TestRefetchRejectsWrongTopicID(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 3)...)
		s := startFetcher(t, b).Recall(topic, 0, offset.TopicID{1}, []kafkaio.Range{{From: 0, Below: 3}})
		batchUntil(t, s, nil, func(b kafkaio.Batch) bool {
			require.Empty(t, b.Records)
			return errors.Is(b.Err, errRecreated)
		})
	})
}

func TestRefetchPastLogEndReportsErrorAndKeepsTrying(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 3)...)
		s := startFetcher(t, b).Recall(topic, 0, anyTopic, []kafkaio.Range{single(3), single(100)})
		batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err != nil })
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 3, 1)...)
		var got []delay.Record
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool { return len(got) > 0 })
		require.Equal(t, []int64{3}, offsetsOf(got))
	})
}

func TestRefetchSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "orders-delay"))
	w := testkafka.NewWriter(t, fake)
	for i := range 30 {
		w.Write(testkafka.Numbered("orders-delay", 0, i, 1)...)
	}
	var ranges []kafkaio.Range
	for o := range int64(30) {
		ranges = append(ranges, kafkaio.Range{From: o, Below: o + 1, Exact: true})
	}
	s := startFetcher(t, fake).Recall("orders-delay", 0, anyTopic, ranges)
	var got []delay.Record
	for len(got) < 30 {
		require.NoError(t, fake.MoveTopicPartition("orders-delay", 0, int32(len(got)%3)))
		before := len(got)
		batchUntil(t, s, &got, func(kafkaio.Batch) bool { return len(got) > before })
	}
	require.Equal(t, int64(29), got[29].Offset)
}

// Nobody reads from a refetch stream, so it blocks. New records must still arrive, over other connections.
func TestRefetchDoesNotDelayNewRecords(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	w := testkafka.NewWriter(t, fake)
	w.Write(testkafka.Numbered("orders-delay", 0, 0, 1000)...)
	f := startFetcher(t, fake, withLongWait)
	tail := f.Open("orders-delay", 0, 1000)
	f.Recall("orders-delay", 0, anyTopic, []kafkaio.Range{{From: 0, Below: 1000}}) // The test never reads this stream.
	for i := range 20 {
		w.Write(testkafka.Numbered("orders-delay", 0, 1000+i, 1)...)
		require.Equal(t, []int64{int64(1000 + i)}, offsetsOf(readN(t, tail, 1)))
	}
}

func TestCancelledRefetchIsNotReportedAsComplete(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	testkafka.WriteBatch(t, fake, testkafka.Numbered("orders-delay", 0, 0, 10)...)
	f := startFetcher(t, fake)
	s := f.Recall("orders-delay", 0, anyTopic, []kafkaio.Range{single(1), {From: 5, Below: 6, Exact: true}})
	<-s.Batches()
	s.Close()
	s.Close()
	f.Close() // waits for its goroutine
	select {
	case _, more := <-s.Batches():
		require.True(t, more, "whoever closes it must not take that for the end of the ranges")
	default:
	}
}

func TestRefetchSkipsOffsetRangesItHasAlreadyReadPast(t *testing.T) {
	r := &refetch{logSizes: logSizes{recordBytes: 100}, ranges: []kafkaio.Range{{From: 0, Below: 10}, single(20), {From: 30, Below: 31, Exact: true}, single(40)}}
	require.EqualValues(t, 30, r.usableEnd(1000), "an exact range is not served by what was asked for before it")
	require.EqualValues(t, 25, r.usableEnd(25))
	r.advance(5)
	require.Equal(t, 0, r.at)
	r.advance(15)
	require.Equal(t, 1, r.at)
	r.advance(30)
	require.Equal(t, 2, r.at)
	r.advance(1000)
	require.True(t, r.done())
	r.at = 0
	require.Less(t, r.fetchSize(0, 1<<20), int32(8<<10))
	require.EqualValues(t, 1<<20, (&refetch{logSizes: logSizes{recordBytes: 100}, ranges: []kafkaio.Range{{From: 0, Below: 1 << 40}}}).fetchSize(0, 1<<20))
}
