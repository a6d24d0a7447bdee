package progresslog

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func newTestProgressLog(t *testing.T, b testkafka.Endpoint, topic string) *Log {
	t.Helper()
	l, err := New(Options{Options: connection.Options{Brokers: b.Addrs()}, Topic: topic, DefaultTopic: topic}, nil)
	require.NoError(t, err)
	t.Cleanup(l.Close)
	return l
}

func appendProgress(t *testing.T, l *Log, value string) offset.Address {
	t.Helper()
	at, err := l.AppendProgress(t.Context(), "a-delay", 0, []byte(value), []byte(value))
	require.NoError(t, err)
	return at
}

func requireProgress(t *testing.T, l *Log, at offset.Address, want string) {
	t.Helper()
	got, err := l.ReadProgress(t.Context(), at)
	require.NoError(t, err)
	require.Equal(t, want, string(got))
}

func requireReadFails(t *testing.T, l *Log, at offset.Address, gone bool, text string) {
	t.Helper()
	_, err := l.ReadProgress(t.Context(), at)
	require.ErrorContains(t, err, text)
	if gone {
		require.ErrorIs(t, err, offset.ErrProgressGone)
	} else {
		require.NotErrorIs(t, err, offset.ErrProgressGone)
	}
}

func TestConcurrentProgressRecordWritesAreReadBackIntact(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		writer, reader := newTestProgressLog(t, b, topic), newTestProgressLog(t, b, topic)
		var g errgroup.Group
		for p := range int32(1000) {
			g.Go(func() error {
				value := []byte(strconv.Itoa(int(p)))
				if p%250 == 0 {
					value = bytes.Repeat([]byte{byte(p)}, offset.MaxProgressRecord)
				}
				at, err := writer.AppendProgress(t.Context(), "a-delay", p, []byte("k"), value)
				if err != nil {
					return err
				}
				got, err := reader.ReadProgress(t.Context(), at)
				if err == nil && (at.Topic != "" || !bytes.Equal(got, value)) {
					err = fmt.Errorf("partition %d reads another value at %v", p, at)
				}
				return err
			})
		}
		require.NoError(t, g.Wait())
	})
}

func TestProgressRecordsStayReadableAfterSwitchToOtherTopic(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(1, "default", "named"))
	old, reg := newTestProgressLog(t, b, "default"), prometheus.NewRegistry()
	named, err := New(Options{Options: connection.Options{Brokers: b.Addrs()}, Topic: "named", DefaultTopic: "default"}, reg)
	require.NoError(t, err)
	defer named.Close()
	first, second := appendProgress(t, old, "first"), appendProgress(t, named, "second")
	require.Equal(t, offset.Address{Topic: "named"}, second)
	requireProgress(t, named, first, "first")
	requireProgress(t, old, second, "second")
	families, err := reg.Gather()
	require.NoError(t, err)
	counts := map[string]float64{}
	for _, f := range families {
		counts[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue()
	}
	require.EqualValues(t, 12, counts["delay_scheduler_progress_written_bytes_total"])
	require.EqualValues(t, 1, counts["delay_scheduler_progress_read_records_total"])
}

func TestDeletedProgressRecordIsReportedAsGone(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		l := newTestProgressLog(t, b, topic)
		deleted := appendProgress(t, l, "deleted")
		foreign := testkafka.NewTxnWriter(t, b, topic)
		foreign.Begin()
		foreign.Write(1)
		kept := appendProgress(t, l, "kept")
		requireProgress(t, l, kept, "kept") // readable although an earlier transaction is still open
		foreign.End(kgo.TryCommit)
		admin := testkafka.Admin(t, b)
		require.Eventually(t, func() bool {
			ends, err := admin.ListEndOffsets(t.Context(), topic)
			return err == nil && ends[topic][0].Offset == 4
		}, testkafka.Timeout, 10*time.Millisecond)
		testkafka.DeleteRecords(t, b, topic, 1)

		requireReadFails(t, l, deleted, true, "the log starts at offset 1")
		requireReadFails(t, l, offset.Address{Offset: 3}, true, "a transaction marker")
		requireReadFails(t, l, offset.Address{Offset: 4}, true, "the log ends at offset 4")
		requireReadFails(t, l, offset.Address{Offset: 1 << 40}, true, "the log ends at offset 4")
		requireReadFails(t, l, offset.Address{Partition: 1}, true, "only 1 partitions")
		requireReadFails(t, l, offset.Address{Topic: "a b"}, true, "no such record")

		b.DeleteTopic(topic)
		requireReadFails(t, l, kept, true, "the topic does not exist")
		_, err := l.AppendProgress(t.Context(), "a-delay", 0, nil, nil)
		require.ErrorIs(t, err, connection.ErrUnknownTopic)
		require.True(t, Refused(err))
		b.CreateTopic(topic, 1, nil)
		requireReadFails(t, l, kept, true, "the log ends at offset 0")
		requireProgress(t, l, appendProgress(t, l, "again"), "again")
	})
}

func TestOutageIsNotReportedAsLostProgressRecord(t *testing.T) {
	t.Parallel()
	fault := func(err *kerr.Error, keys ...kmsg.Key) func(*testkafka.FakeCluster) func() {
		return func(b *testkafka.FakeCluster) func() {
			return b.Fault(kfake.Fault{Keys: keys, Topic: "p", Err: err, Count: -1}).Remove
		}
	}
	for name, c := range map[string]struct {
		begin func(*testkafka.FakeCluster) (end func())
		text  string
	}{
		"no Read ACL":     {fault(kerr.TopicAuthorizationFailed, kmsg.Fetch), "grant Read on the topic"},
		"no ACL":          {fault(kerr.TopicAuthorizationFailed, kmsg.Fetch, kmsg.Metadata), "grant Read on the topic"},
		"a stale leader":  {fault(kerr.UnknownTopicOrPartition, kmsg.Fetch), "have a leader"},
		"a short replica": {fault(kerr.OffsetOutOfRange, kmsg.Fetch), "high watermark"},
		"no leader":       {func(b *testkafka.FakeCluster) func() { return b.Leaderless("p", 0) }, "have a leader"},
		"a stale broker": {func(b *testkafka.FakeCluster) func() {
			return b.Fault(
				kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "p", Err: kerr.UnknownTopicOrPartition, Count: -1},
				kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Nodes: []int32{0, 1}, Topic: "p", Err: kerr.UnknownTopicOrPartition, Count: -1},
			).Remove
		}, "metadata differs"},
		"a lagging high watermark": {lagHighWatermark, "high watermark"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "p"))
			l := newTestProgressLog(t, b, "p")
			at := appendProgress(t, l, "v")
			end := c.begin(b)
			requireReadFails(t, l, at, false, c.text)
			end()
			requireProgress(t, l, at, "v")
		})
	}
}

// lagHighWatermark makes the broker answer like a new leader whose high watermark is still 0.
func lagHighWatermark(b *testkafka.FakeCluster) (end func()) {
	var ended atomic.Bool
	b.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		if b.KeepControl(); ended.Load() {
			return nil, nil, false
		}
		switch resp := r.ResponseKind().(type) {
		case *kmsg.FetchResponse:
			p := kmsg.NewFetchResponseTopicPartition()
			p.RecordBatches = []byte{}
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "p", Partitions: []kmsg.FetchResponseTopicPartition{p}}}
			return resp, nil, true
		case *kmsg.ListOffsetsResponse:
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "p", Partitions: make([]kmsg.ListOffsetsResponseTopicPartition, 1)}}
			return resp, nil, true
		}
		return nil, nil, false
	})
	return func() { ended.Store(true) }
}

func TestProgressWriteUsesNextPartitionIfOneIsUnavailable(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.NumBrokers(3))
	b.CreateTopicOn("p", [][]int32{{0}, {1}, {2}}, nil)
	l := newTestProgressLog(t, b, "p")
	first := appendProgress(t, l, "first")
	b.Leaderless("p", first.Partition)
	second := appendProgress(t, l, "second")
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Partitions: []int32{second.Partition}, Err: kerr.NotEnoughReplicas, Count: -1})
	third := appendProgress(t, l, "third")
	require.ElementsMatch(t, []int32{0, 1, 2}, []int32{first.Partition, second.Partition, third.Partition})
	requireProgress(t, l, third, "third")

	b.Proxy(third.Partition).Drop()
	require.Equal(t, third.Partition, appendProgress(t, l, "after the broker closed the connection").Partition)
}

func TestProgressLogCallsReturnWhenContextEnds(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(1, "p"))
	l, err := New(Options{Options: connection.Options{Brokers: b.Addrs(), ProduceTimeout: time.Hour}, Topic: "p", DefaultTopic: "p"}, nil)
	require.NoError(t, err)
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	ends := make(chan func(), 2)
	ends <- cancel
	ends <- l.Close
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if req := r.(*kmsg.ProduceRequest); req.Acks == -1 {
			go (<-ends)()
		}
		return nil, nil, true // never answered
	})
	for _, ctx := range []context.Context{ctx, t.Context()} {
		testkafka.RequireReturns(t, func() { _, err = l.AppendProgress(ctx, "a-delay", 0, nil, nil) })
		require.ErrorIs(t, err, context.Canceled)
	}
}
