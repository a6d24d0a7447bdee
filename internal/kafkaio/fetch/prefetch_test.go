package fetch

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// writeKilobytes appends records of 1 kB, in uncompressed batches of up to batchBytes.
func writeKilobytes(t *testing.T, b testkafka.Endpoint, batchBytes int32, records []*kgo.Record) {
	t.Helper()
	for _, r := range records {
		r.Key = make([]byte, 1000)
	}
	testkafka.NewWriter(t, b, kgo.ProducerBatchMaxBytes(batchBytes), kgo.ProducerBatchCompression(kgo.NoCompression())).Write(records...)
}

// everyNth wants every n-th offset below end, within an hour.
func everyNth(n, end int64) []kafkaio.Range {
	r := kafkaio.Range{Below: end, Deadline: time.Now().Add(time.Hour)}
	for at := int64(0); at < end; at += n {
		r.Only = append(r.Only, at)
	}
	return []kafkaio.Range{r}
}

func TestPrefetchSkipsUnwantedBatchesAndSharesRequests(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions, records = 4, 2500
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		for p := range int32(partitions) {
			writeKilobytes(t, b, 16<<10, testkafka.Numbered(topic, p, 0, records))
		}
		f := startFetcher(t, b, func(o *Options) { o.BufferBytes = 1 << 20 })
		ranges := everyNth(100, records)
		for p := range int32(partitions) { // The fetcher learns the batch sizes.
			refetchAll(t, f.Recall(topic, p, anyTopic, ranges))
		}
		require.Less(t, counted(f.metrics.refetchedBytes), partitions*records*1000/4.0)

		// Take all response memory until every partition has queued its round.
		requests := f.metrics.requests.WithLabelValues("past")
		alone := counted(requests)
		require.NoError(t, f.refetchLimit.free.Acquire(t.Context(), 1<<20))
		var streams []kafkaio.Stream
		for p := range int32(partitions) {
			streams = append(streams, f.Recall(topic, p, anyTopic, ranges))
		}
		require.Eventually(t, func() bool { return queuedRefetches(f) >= partitions*(maxRoundReads-refetchConnections) }, testkafka.Timeout, time.Millisecond)
		f.refetchLimit.free.Release(1 << 20)
		for _, s := range streams {
			_, got := refetchAll(t, s)
			require.Equal(t, ranges[0].Only, offsetsOf(got))
		}
		require.Less(t, counted(requests)-alone, alone*0.6)
	})
}

func queuedRefetches(f *Fetcher) (queued int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.nodes {
		n.mu.Lock()
		for _, p := range n.refetch {
			queued += len(p.waiting)
		}
		n.mu.Unlock()
	}
	return queued
}

// randomRanges returns sparse and full ranges below end, and their wanted offsets.
func randomRanges(r *rand.Rand, end int64) (ranges []kafkaio.Range, wanted []int64) {
	deadline := time.Now().Add(time.Duration(r.IntN(2)) * time.Hour)
	for from := r.Int64N(50); from < end; {
		next := kafkaio.Range{From: from, Below: min(from+1+r.Int64N(600), end), Deadline: deadline}
		step := []int64{1, 10, 100, 200}[r.IntN(4)]
		first := len(wanted)
		for at := from; at < next.Below; at += 1 + r.Int64N(step) {
			wanted = append(wanted, at)
		}
		if step > 1 {
			next.Only = slices.Clone(wanted[first:])
		}
		ranges = append(ranges, next)
		from = next.Below + r.Int64N(300)
	}
	return ranges, wanted
}

// Batch sizes vary, so reads fall short, overlap, or get nothing in a shared request.
func TestPrefetchDeliversEachWantedRecordOnceInOrder(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions, end, start = 2, 2400, 150
		r := rand.New(rand.NewPCG(testseed.Get(t), 0))
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		for p := range int32(partitions) {
			for first := 0; first < end; first += 300 {
				writeKilobytes(t, b, 4<<10<<r.IntN(6), testkafka.Numbered(topic, p, first, 300))
			}
		}
		testkafka.DeleteRecords(t, b, topic, start)
		f := startFetcher(t, b)
		for range 15 {
			ranges, wanted := randomRanges(r, end)
			streams := []kafkaio.Stream{f.Recall(topic, 0, anyTopic, ranges), f.Recall(topic, 1, anyTopic, ranges)}
			for _, s := range streams {
				all, got := refetchAll(t, s)
				kept, _ := slices.BinarySearch(wanted, all[0].LogStart)
				require.Equal(t, wanted[kept:], offsetsOf(got))
				for _, rec := range got {
					require.Equal(t, strconv.FormatInt(rec.Offset, 10), string(rec.Value))
				}
				for i := 1; i < len(all); i++ { // The scheduler takes a wanted offset below Next as missing.
					require.Empty(t, below(all[i].Records, all[i-1].Next))
				}
			}
		}
	})
}

func TestPrefetchSurvivesLostConnectionsAndLeaderChanges(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders-delay"))
	writeKilobytes(t, fake, 8<<10, testkafka.Numbered("orders-delay", 0, 0, 4000))
	var fetches atomic.Int64
	fake.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		if n := fetches.Add(1); n == 10 || n == 70 {
			return nil, errors.New("close the connection"), true
		}
		return nil, nil, false
	})
	ranges := everyNth(40, 4000)
	s := startFetcher(t, fake).Recall("orders-delay", 0, anyTopic, ranges)
	var got []delay.Record
	batchUntil(t, s, &got, func(kafkaio.Batch) bool { return len(got) >= 30 })
	testkafka.MoveLeader(t, fake, "orders-delay")
	batchUntil(t, s, &got, func(kafkaio.Batch) bool { return len(got) >= 100 })
	require.Equal(t, ranges[0].Only, offsetsOf(got))
}

func TestPrefetchLeavesUnresponsiveBroker(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders-delay"))
	writeKilobytes(t, fake, 8<<10, testkafka.Numbered("orders-delay", 0, 0, 1000))
	require.NoError(t, fake.MoveTopicPartition("orders-delay", 0, 1))
	f := startFetcher(t, fake)
	ranges := everyNth(40, 1000)
	refetchAll(t, f.Recall("orders-delay", 0, anyTopic, ranges))

	fake.Proxy(1).Pause()
	s := f.Recall("orders-delay", 0, anyTopic, ranges)
	batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err != nil })
	require.NoError(t, fake.MoveTopicPartition("orders-delay", 0, 0))
	var got []delay.Record
	batchUntil(t, s, &got, func(kafkaio.Batch) bool { return len(got) >= 25 })
	require.Equal(t, ranges[0].Only, offsetsOf(got))
}

func TestPrefetchReadsThroughLargeGapsOnlyWhenBehind(t *testing.T) {
	began := time.Now()
	p := newPrefetch([]kafkaio.Range{{Below: 1, Deadline: began.Add(4 * time.Second)}}, began)
	p.sharing = 2
	now := began.Add(time.Second / 2)
	require.EqualValues(t, minGapBytes, p.gapBytes(0.5, 400<<10, now))
	require.EqualValues(t, 200<<10, p.gapBytes(0.2, 400<<10, now))
	require.EqualValues(t, lateGapBytes, p.gapBytes(0.2, 0, now), "each read costs the broker time, even if requests cost none")
}

func TestOverlappingReadProvesNoDeletion(t *testing.T) {
	p := prefetch{ahead: []readAhead{{from: 0, page: page{next: 15}}, {from: 30, page: page{next: 45}}}}
	require.Equal(t, kafkaio.Batch{From: 0, Next: 15}, p.take(everyNth(10, 50), 10))
	require.EqualValues(t, 20, p.take(everyNth(10, 50), 20).Next, "offset 20 needs an ordinary fetch")
}
