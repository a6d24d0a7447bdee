package fetch

import (
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func multiplesOf(n int64) func(int64) int64 {
	return func(at int64) int64 { return (at + n - 1) / n * n }
}

func TestSparseFetchesReadThroughGapsOnlyWhereThatIsFaster(t *testing.T) {
	const records, recordBytes, limit = 1_000_000, 250, 1 << 20
	const logBytes = records * recordBytes
	read := func(every int64, roundTrip, throttled time.Duration) (bytes int64, took time.Duration) {
		k := newSparse(multiplesOf(every), records)
		k.offsetBytes = recordBytes
		var latency fetchLatency
		for at := int64(0); at < records; {
			size := int64(k.fetchSize(at, latency.gapBytes(), limit))
			fetch := roundTrip + time.Duration(size)*time.Millisecond/bytesPerMillisecond
			latency.observe(fetch, &response{FetchResponse: &sarama.FetchResponse{ThrottleTime: throttled}})
			bytes += size
			took += fetch
			at = k.nextWanted(at + size/recordBytes)
		}
		return bytes, took
	}
	near, _ := read(1000, 500*time.Microsecond, 0)
	require.Less(t, near, int64(logBytes/10))
	underQuota, _ := read(1000, 5*time.Millisecond, time.Second)
	require.Less(t, underQuota, int64(logBytes/10))
	_, whole := read(1, 5*time.Millisecond, 0)
	for _, every := range []int64{500, 1000, 3000, 100_000} {
		_, took := read(every, 5*time.Millisecond, 0)
		require.Less(t, took, whole, "one in %d", every)
	}
}

// The partitions share requests, and their batches are larger than the first fetch size.
func TestSparseStreamsDeliverWantedAndNewRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions = 3
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		w := testkafka.NewWriter(t, b, kgo.ProducerBatchMaxBytes(100<<10))
		for n := range int32(partitions) {
			records := testkafka.Numbered(topic, n, 0, 1002)
			for _, r := range records {
				r.Key = make([]byte, 1000)
			}
			w.Write(records...)
		}
		f := startFetcher(t, b)
		last := batchUntil(t, f.Open(topic, 0, 1001), nil, func(b kafkaio.Batch) bool { return b.Next == 1002 })
		var streams []kafkaio.Stream
		for n := range int32(partitions) {
			streams = append(streams, f.ResumeSparse(topic, n, offset.TopicID{}, 1, last.Reached.Below(1000), multiplesOf(300)))
		}
		for _, s := range streams {
			require.Equal(t, []int64{300, 600, 900, 1000, 1001}, offsetsOf(readN(t, s, 5)))
		}
	})
}

func TestSparseStreamLeavesOutNothingThatMayBeNew(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	before := offset.EpochOf(testkafka.LeaderEpoch(t, b, topic))
	testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 5)...)
	testkafka.MoveLeader(t, b, topic)
	testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 5, 5)...)

	truncated := startFetcher(t, b).ResumeSparse(topic, 0, offset.TopicID{}, 0, offset.Position{Next: 8, Epoch: before}, multiplesOf(8))
	batchUntil(t, truncated, nil, func(b kafkaio.Batch) bool { return b.Truncated })
	require.Equal(t, []int64{5, 6, 7, 8, 9}, offsetsOf(readN(t, truncated, 5)))

	withoutEpoch := startFetcher(t, b).ResumeSparse(topic, 0, offset.TopicID{}, 0, offset.Position{Next: 8}, multiplesOf(8))
	readN(t, withoutEpoch, 10)
}
