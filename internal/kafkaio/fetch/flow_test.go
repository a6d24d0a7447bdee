package fetch

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
)

func withLongWait(o *Options) { o.MaxWait = connection.RequestTimeout }

// startLongPolling starts a fetcher whose long polls outlast the test, so that a test fails if it waits for one to
// end. It sets MaxWait after the start, because New would reject so long a wait.
func startLongPolling(t testing.TB, b testkafka.Endpoint, change ...func(*Options)) *Fetcher {
	t.Helper()
	f := startFetcher(t, b, change...)
	f.opts.MaxWait, f.conf.Net.ReadTimeout = 3*testkafka.Timeout, 4*testkafka.Timeout
	return f
}

// idle reads the first, empty batch of each stream, so that the streams are in the long poll.
func idle(t testing.TB, streams ...kafkaio.Stream) {
	t.Helper()
	for _, s := range streams {
		b := batchUntil(t, s, nil, func(kafkaio.Batch) bool { return true })
		require.NoError(t, b.Err)
		require.Empty(t, b.Records)
	}
}

func TestLongPollDeliversNewRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 6, nil)
		f := startFetcher(t, b)
		var streams []kafkaio.Stream
		for p := range int32(6) {
			streams = append(streams, f.Open(topic, p, 0))
		}
		idle(t, streams...)

		w := testkafka.NewWriter(t, b)
		// A partition that is opened while the others are in a long poll joins the next one.
		w.Write(testkafka.Numbered(topic, 3, 0, 1)...)
		readN(t, streams[3], 1)
		for i := 1; i <= 20; i++ {
			w.Write(testkafka.Numbered(topic, 3, i, 1)...)
			require.Equal(t, []int64{int64(i)}, offsetsOf(readN(t, streams[3], 1)))
		}
	})
}

// A partition that has just received records must not be left out of the idle partitions' next long poll.
func TestFetchMaxWaitIsShortUntilBusyPartitionIsIncluded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{MaxWait: time.Hour}
		n := newNode(&Fetcher{opts: o, metrics: newMetrics(nil)}, "")
		quiet := &partitionRequest{topic: "t", partition: 0, poll: pollTail}
		busy := &partitionRequest{topic: "t", partition: 1, poll: pollTail, reply: make(chan result, 1)}
		n.tail.distribute([]*partitionRequest{busy}, &response{FetchResponse: &sarama.FetchResponse{}}, nil, time.Now())

		n.enqueue(quiet)
		wishes, wait := n.tail.next(t.Context())
		require.Equal(t, []*partitionRequest{quiet}, wishes)
		require.Equal(t, shortWait, wait)

		n.enqueue(quiet)
		n.enqueue(busy)
		wishes, wait = n.tail.next(t.Context())
		require.Len(t, wishes, 2)
		require.Equal(t, o.MaxWait, wait)
	})
}

func TestHungBrokerDoesNotBlockOthers(t *testing.T) {
	fake := testkafka.Fake(t, kfake.NumBrokers(2))
	fake.CreateTopicOn("orders-delay", [][]int32{{0}, {1}}, nil)
	f, w := startLongPolling(t, fake), testkafka.NewWriter(t, fake)
	idle(t, f.Open("orders-delay", 1, 0))
	healthy := f.Open("orders-delay", 0, 0)
	w.Write(testkafka.Numbered("orders-delay", 0, 0, 1)...)
	readN(t, healthy, 1)
	fake.Freeze(1)
	defer fake.Thaw(1)
	for i := 1; i <= 3; i++ {
		w.Write(testkafka.Numbered("orders-delay", 0, i, 1)...)
		require.Equal(t, []int64{int64(i)}, offsetsOf(readN(t, healthy, 1)))
	}
}

func TestNewlyOpenedPartitionDoesNotWaitForLongPollOfOthers(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 2, 0, 5)...)
		f := startLongPolling(t, b)
		idle(t, f.Open(topic, 0, 0), f.Open(topic, 1, 0))

		readN(t, f.Open(topic, 2, 0), 5)
	})
}

func TestLaggingPartitionDoesNotWaitForLongPoll(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		const batches, each = 30, 20
		w := testkafka.NewWriter(t, b)
		for i := range batches {
			w.Write(testkafka.Numbered(topic, 2, i*each, each)...)
		}
		f := startLongPolling(t, b, func(o *Options) { o.PartitionBytes = 100 })
		idle(t, f.Open(topic, 0, 0), f.Open(topic, 1, 0))

		readN(t, f.Open(topic, 2, 0), batches*each)
	})
}

func TestSlowReaderDoesNotBlockOtherPartitions(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		const n = 20
		w := testkafka.NewWriter(t, b)
		for p := range int32(2) {
			for i := range n {
				w.Write(testkafka.Numbered(topic, p, i, 1)...)
			}
		}
		f := startFetcher(t, b, func(o *Options) { o.PartitionBytes = 1 })
		ignored, s := f.Open(topic, 0, 0), f.Open(topic, 1, 0)
		for i := range n {
			require.Equal(t, []int64{int64(i)}, offsetsOf(readN(t, s, 1)), "one batch at a time")
		}
		require.Len(t, readN(t, ignored, n), n, "and it goes on where it stood")
	})
}

func TestBatchAwaitingSlowReaderReleasesFetchResponseBuffer(t *testing.T) {
	response := []byte("kvh and all the rest of a response")
	b := kafkaio.Batch{Records: []delay.Record{
		{Offset: 3, Key: response[0:1], Value: response[1:2], Headers: []delay.Header{{Key: response[2:3], Value: []byte{}}, {Key: response[2:3]}}},
		{Offset: 4, Key: []byte{}, Headers: nil},
	}}
	out, waited := make(chan kafkaio.Batch), make(chan time.Time)
	go (&stream{out: out}).offer(t.Context(), b, waited)
	waited <- time.Time{}
	got := <-out
	require.Equal(t, b, got)
	require.Equal(t, 1, cap(got.Records[0].Value), "the value has a place of its own")
	copy(response, "xxx")
	require.Equal(t, "kvh", string(got.Records[0].Key)+string(got.Records[0].Value)+string(got.Records[0].Headers[1].Key))
	require.NotNil(t, got.Records[1].Key)
	require.Nil(t, got.Records[1].Value)
}

func TestFetchReadsBatchLargerThanFetchSize(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		large := bytes.Repeat([]byte("x"), 900_000)
		w := testkafka.NewWriter(t, b)
		for p := range int32(3) {
			w.Write(&kgo.Record{Topic: topic, Partition: p, Value: large}, &kgo.Record{Topic: topic, Partition: p, Value: []byte("small")})
		}
		f := startFetcher(t, b, func(o *Options) { o.PartitionBytes, o.MaxBytes = 1000, 3000 })
		streams := []kafkaio.Stream{f.Open(topic, 0, 0), f.Open(topic, 1, 0), f.Open(topic, 2, 0)}
		for _, s := range streams {
			got := readN(t, s, 2)
			require.Equal(t, large, got[0].Value)
			require.Equal(t, "small", string(got[1].Value))
		}
	})
}

func TestSmallFetchSizeStillReadsAllPartitionsInOrder(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		const partitions, n = 40, 25
		b.CreateTopic(topic, partitions, nil)
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, testkafka.Numbered(topic, p, 0, n)...)
		}
		testkafka.WriteBatch(t, b, records...)
		f := startFetcher(t, b, func(o *Options) { o.PartitionBytes, o.MaxBytes = 200, 600 })
		var streams []kafkaio.Stream
		for p := range int32(partitions) {
			streams = append(streams, f.Open(topic, p, 0))
		}
		for p, s := range streams {
			got := readN(t, s, n)
			require.Equal(t, int32(p), got[0].Partition)
			for i, r := range got {
				require.Equal(t, fmt.Sprint(i), string(r.Value))
			}
		}
	})
}

func TestFetchReadsEveryCompressionCodec(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for name, codec := range map[string]kgo.CompressionCodec{
			"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		} {
			topic := testkafka.UniqueName(t)
			b.CreateTopic(topic, 1, nil)
			client := testkafka.Client(t, b, kgo.ProducerBatchCompression(codec))
			require.NoError(t, client.ProduceSync(t.Context(), testkafka.Numbered(topic, 0, 0, 500)...).FirstErr())
			got := readN(t, startFetcher(t, b).Open(topic, 0, 0), 500)
			require.Equal(t, "499", string(got[499].Value), name)
		}
	})
}

func TestFetchDecompressesResponseInSmallSteps(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const share, batches = 20_000, 30
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		client := testkafka.Client(t, b, kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		for n := range batches {
			rec := &kgo.Record{Topic: topic, Value: fmt.Appendf(make([]byte, 9_000), "%d", n)}
			require.NoError(t, client.ProduceSync(t.Context(), rec).FirstErr())
		}
		s := startFetcher(t, b, func(o *Options) { o.PartitionBytes = share }).Open(topic, 0, 0)
		var got []delay.Record
		most := 0
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool {
			require.NoError(t, b.Err)
			require.Equal(t, int64(len(got)), b.Next)
			most = max(most, len(b.Records))
			return len(got) >= batches
		})
		require.Equal(t, share/9_000+1, most, "all of them packed are less than a share")
		for n, r := range got {
			require.Equal(t, int64(n), r.Offset)
		}
	})
}

func TestEmptyBatchesOfIdlePartitionAreRateLimited(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	f := startFetcher(t, fake, func(o *Options) { o.MaxWait = 20 * time.Millisecond })
	start := time.Now()
	s := f.Open("orders-delay", 0, 0)
	idle(t, s)
	idle(t, s)
	require.GreaterOrEqual(t, time.Since(start), statusInterval)
}

func TestFetchErrorNamesBroker(t *testing.T) {
	t.Parallel()
	addr, err := port.Free()
	require.NoError(t, err)

	s := startFetcher(t, testkafka.Addrs{addr}).Open("orders-delay", 0, 0)
	b := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err != nil })
	require.ErrorContains(t, b.Err, "connect to broker "+addr)
	require.ErrorContains(t, b.Err, "connection refused")
	require.ErrorContains(t, b.Err, "check kafka.brokers")
}

func TestCloseDoesNotWaitForHungBroker(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(3, "orders-delay"))
	f := startLongPolling(t, fake)
	var streams []kafkaio.Stream
	for p := range int32(3) {
		streams = append(streams, f.Open("orders-delay", p, 0))
	}
	idle(t, streams...)
	fake.Freeze(0)
	defer fake.Thaw(0)

	testkafka.RequireReturns(t, func() {
		streams[0].Close()
		streams[0].Close()
		f.Close()
		f.Close()
	})
	after := f.Open("orders-delay", 0, 0)
	after.Close()
	select {
	case <-after.Batches():
		require.FailNow(t, "a closed fetcher reads nothing")
	default:
	}
}

func TestEachPollIntervalHasAtMostOneLongPoll(t *testing.T) {
	const interval, n = 100 * time.Millisecond, 6
	b, topic := testkafka.Fake(t), testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	f := startFetcher(t, b, func(o *Options) { o.PollInterval = interval })
	began := time.Now().Truncate(interval)
	s := f.Open(topic, 0, 0)
	idle(t, s)
	w := testkafka.NewWriter(t, b)
	for i := range n {
		w.Write(testkafka.Numbered(topic, 0, i, 1)...)
		require.Equal(t, []int64{int64(i)}, offsetsOf(readN(t, s, 1)))
	}
	require.GreaterOrEqual(t, time.Since(began), (n-1)*interval)
}

func TestHighWatermarkCallTriggersImmediatePoll(t *testing.T) {
	b, topic := testkafka.Fake(t), testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	f := startFetcher(t, b, func(o *Options) { o.PollInterval = time.Hour })
	s := f.Open(topic, 0, 0)
	idle(t, s)
	w := testkafka.NewWriter(t, b)
	for i := range 3 {
		w.Write(testkafka.Numbered(topic, 0, i, 1)...)
		high, err := f.HighWatermark(t.Context(), topic, 0, offset.TopicID{})
		require.NoError(t, err)
		require.Equal(t, []int64{high - 1}, offsetsOf(readN(t, s, 1)))
	}
}

func TestSmallCompressedResponseIsDeliveredInSeveralBatches(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "orders-delay"))
	client := testkafka.Client(t, fake, kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	for range 4 {
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders-delay", Value: make([]byte, minStepBytes/2)}).FirstErr())
	}
	s := startFetcher(t, fake).Open("orders-delay", 0, 0)
	require.Equal(t, []int64{0, 1}, offsetsOf(readN(t, s, 2)))
	require.Equal(t, []int64{2, 3}, offsetsOf(readN(t, s, 2)))
}
