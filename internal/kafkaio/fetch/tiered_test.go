package fetch_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
)

const (
	tieredTopic      = "orders-delay"
	tieredPartitions = 3
	tieredRecords    = 1000 // in each partition
)

func fillTiered(t *testing.T, b testkafka.Broker, configs map[string]string) {
	t.Helper()
	b.CreateTopic(tieredTopic, tieredPartitions, configs)
	w := testkafka.NewWriter(t, b)
	for first := 0; first < tieredRecords; first += 250 {
		for p := range int32(tieredPartitions) {
			w.Write(testkafka.Numbered(tieredTopic, p, first, 250)...)
		}
	}
}

// fakeTiered returns a broker that answers fetches of tieredTopic as Kafka 3.7 does when it cancels a remote
// read: no records and no error. It serves a request only if that names one partition and the function read
// returns true.
func fakeTiered(t *testing.T, read func(fake *testkafka.FakeCluster, wait time.Duration) bool) *testkafka.FakeCluster {
	t.Helper()
	fake := testkafka.Fake(t, kfake.NumBrokers(1))
	fillTiered(t, fake, nil)
	fake.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		request := req.(*kmsg.FetchRequest)
		resp := request.ResponseKind().(*kmsg.FetchResponse)
		asked, remote := 0, false
		for _, in := range request.Topics {
			topic := kmsg.NewFetchResponseTopic()
			topic.Topic = in.Topic
			for _, p := range in.Partitions {
				part := kmsg.NewFetchResponseTopicPartition()
				part.Partition, part.RecordBatches = p.Partition, []byte{}
				part.LogStartOffset, part.HighWatermark, part.LastStableOffset = 0, tieredRecords, tieredRecords
				topic.Partitions = append(topic.Partitions, part)
				asked++
				remote = remote || in.Topic == tieredTopic && p.FetchOffset < tieredRecords
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, nil, remote && (asked > 1 || !read(fake, time.Duration(request.MaxWaitMillis)*time.Millisecond))
	})
	return fake
}

func TestFetchReadsTieredStorage(t *testing.T) {
	t.Parallel()
	readTiered(t, fakeTiered(t, func(_ *testkafka.FakeCluster, wait time.Duration) bool {
		if wait < 2*time.Second {
			t.Errorf("a wait of %v cancels a slow remote read, which can damage the broker's index cache", wait)
		}
		return true
	}))
}

func TestFetchReadsTieredStorageOfKafka37(t *testing.T) {
	t.Parallel()
	c := testkafka.StartTiered(t, "3.7.2")
	fillTiered(t, c, testkafka.Tiered())
	for p := range int32(tieredPartitions) {
		c.AwaitRemote(tieredTopic, p, tieredRecords)
	}
	readTiered(t, c)
}

// readTiered reads tieredTopic in every way the product reads.
func readTiered(t *testing.T, b testkafka.Broker) {
	t.Run("streams", func(t *testing.T) {
		f := fetch.StartFetcher(t, b, func(o *fetch.Options) { o.PartitionBytes = 1024 }) // one batch for each fetch
		var streams []kafkaio.Stream
		for p := range int32(tieredPartitions) {
			streams = append(streams, f.Open(tieredTopic, p, 0))
		}
		for _, s := range streams {
			for i, r := range fetch.ReadN(t, s, tieredRecords) {
				require.EqualValues(t, i, r.Offset)
			}
		}
	})
	t.Run("payloads", func(t *testing.T) {
		f := fetch.StartFetcher(t, b)
		var streams []kafkaio.Stream
		for p := range int32(tieredPartitions) {
			streams = append(streams, f.Recall(tieredTopic, p, fetch.AnyTopic, []kafkaio.Range{fetch.Single(3), {From: 900, Below: 901, Exact: true}}))
		}
		for _, s := range streams {
			_, got := fetch.RefetchAll(t, s)
			require.Equal(t, []string{"3", "900"}, fetch.ValuesOf(got))
		}
	})
	t.Run("one batch", func(t *testing.T) {
		conn := fetch.Connect(t, b.Addrs()[0])
		got, err := conn.LastOffsetAt(t.Context(), tieredTopic, 1, tieredRecords-1)
		require.NoError(t, err)
		require.EqualValues(t, tieredRecords-1, got)
	})
	t.Run("one record", func(t *testing.T) {
		got, err := startAdmin(t, b).ReadRecord(t.Context(), tieredTopic, 2, 600)
		require.NoError(t, err)
		require.Equal(t, "600", string(got.Value))
	})
	t.Run("first records", func(t *testing.T) {
		got, err := startAdmin(t, b).FirstRecords(t.Context(), tieredTopic, map[int32]int64{0: 0, 1: 300, 2: 999})
		require.NoError(t, err)
		require.Equal(t, []string{"0", "300", "999"}, fetch.ValuesOf([]delay.Record{got[0], got[1], got[2]}))
	})
}

func TestTieredStorageErrorIsNotDataLoss(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var fetches atomic.Int32
	admin := startAdmin(t, fakeTiered(t, func(*testkafka.FakeCluster, time.Duration) bool {
		if fetches.Add(1) > 4 {
			cancel()
		}
		return false
	}))
	_, err := admin.ReadRecord(ctx, tieredTopic, 0, 5)
	require.NotErrorIs(t, err, fetch.ErrNoRecord)
	require.ErrorContains(t, err, "remote storage")
	_, err = admin.FirstRecords(t.Context(), tieredTopic, map[int32]int64{0: 5})
	require.ErrorContains(t, err, "remote storage")
}

func TestOneRecordIsReadOnceTheRemoteQuotaAllows(t *testing.T) {
	t.Parallel()
	var fetches atomic.Int32
	admin := startAdmin(t, fakeTiered(t, func(*testkafka.FakeCluster, time.Duration) bool { return fetches.Add(1) > 4 }))
	got, err := admin.ReadRecord(t.Context(), tieredTopic, 0, 5)
	require.NoError(t, err)
	require.Equal(t, "5", string(got.Value))
}

func TestTieredStorageTimeoutIsRetried(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two slow fetches")
	}
	t.Parallel()
	recovered := make(chan struct{})
	fake := fakeTiered(t, func(fake *testkafka.FakeCluster, _ time.Duration) bool {
		var ok atomic.Bool
		fake.SleepControl(func() {
			select {
			case <-recovered:
				ok.Store(true)
			case <-time.After(fetch.ReportAfter + fetch.ReportAfter/10): // the broker's own limit, remote.request.max.wait.ms
			}
		})
		return ok.Load()
	})
	s := fetch.StartFetcher(t, fake).Open(tieredTopic, 0, 0)
	failed := fetch.BatchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err != nil })
	require.ErrorContains(t, failed.Err, "remote storage")
	close(recovered)
	fetch.ReadN(t, s, tieredRecords)
}

func startAdmin(t *testing.T, b testkafka.Endpoint) *kafkaadmin.Admin {
	t.Helper()
	a, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
	require.NoError(t, err)
	t.Cleanup(a.Close)
	return a
}
