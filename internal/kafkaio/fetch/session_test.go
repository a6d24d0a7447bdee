package fetch

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// rareStatus turns off periodic empty batches, so that only a change in the log wakes an idle stream.
func rareStatus(o *Options) { o.MaxWait, o.IdleInterval = 20*time.Millisecond, time.Hour }

func counted(c prometheus.Counter) float64 {
	var m dto.Metric
	_ = c.Write(&m) // A counter cannot fail.
	return m.GetCounter().GetValue()
}

// awaitLongPolls waits for enough long polls to open a fetch session and use it.
func awaitLongPolls(t *testing.T, f *Fetcher) {
	t.Helper()
	polls := f.metrics.requests.WithLabelValues("tail")
	enough := counted(polls) + 5
	require.Eventually(t, func() bool { return counted(polls) >= enough }, testkafka.Timeout, time.Millisecond)
}

func TestIdlePollsUseFetchSession(t *testing.T) {
	t.Parallel()
	c := testkafka.Fake(t, kfake.SeedTopics(2, "a"))
	var unnamed atomic.Int32
	c.ControlKey(fetchKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if len(r.(*kmsg.FetchRequest).Topics) > 0 || unnamed.Add(1) != 3 {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.FetchResponse)
		resp.ErrorCode = int16(sarama.ErrFetchSessionIDNotFound)
		return resp, nil, true
	})
	f := startFetcher(t, c, rareStatus)
	first, second := f.Open("a", 0, 0), f.Open("a", 1, 0)
	idle(t, first, second)
	require.Eventually(t, func() bool { return unnamed.Load() > 6 }, testkafka.Timeout, time.Millisecond)
	testkafka.WriteBatch(t, c, testkafka.Numbered("a", 1, 0, 2)...)
	require.Equal(t, []int64{0, 1}, offsetsOf(readN(t, second, 2)))
	for _, cause := range failureCauses {
		require.Zero(t, counted(f.metrics.failures.WithLabelValues(cause)), cause)
	}
}

func TestIncrementalFetchSeesNewRecordsAndDeletedTopic(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		f := startFetcher(t, b, rareStatus)
		streams := []kafkaio.Stream{f.Open(topic, 0, 0)}
		idle(t, streams[0])
		awaitLongPolls(t, f)
		streams = append(streams, f.Open(topic, 1, 0))
		idle(t, streams[1])
		for n := range 4 {
			awaitLongPolls(t, f)
			testkafka.WriteBatch(t, b, testkafka.Numbered(topic, int32(n%2), 0, 1)...)
			require.Equal(t, []int64{int64(n / 2)}, offsetsOf(readN(t, streams[n%2], 1)))
		}
		awaitLongPolls(t, f)
		b.DeleteTopic(topic)
		batchUntil(t, streams[0], nil, func(b kafkaio.Batch) bool { return b.Err != nil })
	})
}

func TestFetchOfIdlePartitionReportsHungBroker(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for as long as a broker may be silent")
	}
	t.Parallel()
	c := testkafka.Fake(t, kfake.SeedTopics(1, "a"))
	f := startFetcher(t, c, rareStatus)
	s := f.Open("a", 0, 0)
	idle(t, s)
	awaitLongPolls(t, f)
	c.Freeze(c.Leader("a", 0))
	batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err != nil })
	c.Thaw(c.Leader("a", 0))
	batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Err == nil })
}

func TestIdleFetchReportsHighWatermarkIfTransactionIsOpen(t *testing.T) {
	now := time.Now()
	p := &poller{tail: true, node: &node{opts: Options{IdleInterval: time.Hour}}}
	w := &partitionRequest{from: 5, end: 5, lastDelivery: now.Add(-statusInterval)}
	part := &partitionData{FetchResponseBlock: &sarama.FetchResponseBlock{LastStableOffset: 5, HighWaterMarkOffset: 5}}
	require.True(t, p.unchanged(w, part, nil, now))
	part.HighWaterMarkOffset++
	require.False(t, p.unchanged(w, part, nil, now))
}

func TestIdlePollIntervalBelowThreeSecondsIsRejected(t *testing.T) {
	o := Options{Options: connection.Options{Brokers: []string{"localhost:9092"}}, IdleInterval: time.Second}
	require.ErrorContains(t, o.withDefaults().validate(), "IdleInterval is 1s, must be at least 3s")
}
