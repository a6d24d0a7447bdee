package kafkaadmin

import (
	"context"
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// sampledOffsets returns the offsets that a sample of the topics has, by partition.
func sampledOffsets(ctx context.Context, a *Admin, more bool, topics ...string) (map[connection.TopicPartition][]int64, map[string]*Sampled) {
	offsets := map[connection.TopicPartition][]int64{}
	results := a.Sample(ctx, topics, func(rec *delay.Record) bool {
		p := connection.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}
		offsets[p] = append(offsets[p], rec.Offset)
		return more
	})
	return offsets, results
}

func window(below int64) (offsets []int64) {
	for at := max(below-windowOffsets, 0); at < below; at++ {
		offsets = append(offsets, at)
	}
	return offsets
}

func TestSampleHasTheEndAndTheMiddleOfSomePartitions(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		long, short, empty, missing := testkafka.UniqueName(t), testkafka.UniqueName(t), testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(long, 12, nil)
		b.CreateTopic(short, 12, nil)
		b.CreateTopic(empty, 3, nil)
		want := map[connection.TopicPartition][]int64{}
		var records []*kgo.Record
		for p := int32(2); p < 12; p++ {
			records = append(records, testkafka.Numbered(long, p, 0, 300)...)
			records = append(records, testkafka.Numbered(short, p, 0, 5)...)
			want[connection.TopicPartition{Topic: short, Partition: p}] = window(5)
			if p < 6 {
				want[connection.TopicPartition{Topic: long, Partition: p}] = append(window(300), window(150)...)
			}
		}
		testkafka.WriteBatch(t, b, records...)

		got, results := sampledOffsets(t.Context(), startAdmin(t, b), true, long, short, empty, missing)

		require.Equal(t, want, got)
		require.Equal(t, &Sampled{Partitions: 12, Answered: true}, results[long])
		require.Equal(t, &Sampled{Partitions: 3, Answered: true}, results[empty])
		require.ErrorIs(t, results[missing].Err, connection.ErrUnknownTopic)
	})
}

func TestSampleReadsOnInLargeRecordsOnlyIfAsked(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions, each = 4, 3
		a, topic := startAdmin(t, b), testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		var records []*kgo.Record
		for i := range int32(partitions * each) {
			value := make([]byte, 600<<10)
			rand.Read(value)
			records = append(records, &kgo.Record{Topic: topic, Partition: i % partitions, Value: value})
		}
		testkafka.WriteBatch(t, b, records...)

		for more, want := range map[bool][]int64{true: window(each), false: {0}} {
			got, results := sampledOffsets(t.Context(), a, more, topic)
			require.NoError(t, results[topic].Err)
			for p := range int32(partitions) {
				require.Equal(t, want, got[connection.TopicPartition{Topic: topic, Partition: p}])
			}
		}
	})
}

func TestSampleLeavesOutAbortedRecordsAndWaitsForNoTransaction(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		w := testkafka.NewTxnWriter(t, b, topic)
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			w.Begin()
			w.Write(1)
			w.End(end)
		}
		w.Begin()
		w.Write(1)

		got, results := sampledOffsets(t.Context(), startAdmin(t, b), true, topic)

		require.NoError(t, results[topic].Err)
		require.Equal(t, map[connection.TopicPartition][]int64{{Topic: topic}: {2}}, got)
	})
}

func TestSampleLeavesOutPartitionsWithoutLeader(t *testing.T) {
	fake := testkafka.Fake(t, kfake.NumBrokers(1))
	fake.CreateTopic("some", 2, nil)
	fake.CreateTopic("all", 1, nil)
	testkafka.WriteBatch(t, fake, testkafka.Numbered("some", 1, 0, 5)...)
	defer fake.Leaderless("some", 0)()
	defer fake.Leaderless("all", 0)()

	got, results := sampledOffsets(t.Context(), startAdmin(t, fake), true, "some", "all")

	require.Equal(t, map[connection.TopicPartition][]int64{{Topic: "some", Partition: 1}: window(5)}, got)
	for topic, answered := range map[string]bool{"some": true, "all": false} {
		require.ErrorContains(t, results[topic].Err, topic+"/0")
		require.Equal(t, answered, results[topic].Answered)
	}
}

func TestSampleFetchesAgainAfterAQuotaRefusedIt(t *testing.T) {
	fake := testkafka.Fake(t, kfake.NumBrokers(1))
	fake.CreateTopic("orders", 1, nil)
	testkafka.WriteBatch(t, fake, testkafka.Numbered("orders", 0, 0, 5)...)
	for range 2 {
		fake.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.FetchResponse)
			resp.ThrottleMillis = 10
			return resp, nil, true
		})
	}

	got, results := sampledOffsets(t.Context(), startAdmin(t, fake), true, "orders")

	require.NoError(t, results["orders"].Err)
	require.Equal(t, window(5), got[connection.TopicPartition{Topic: "orders"}])
}
