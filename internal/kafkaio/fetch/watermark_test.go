package fetch

import (
	"context"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func TestHighWatermarkIncludesOpenTxn(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions = 8
		topic, f := testkafka.UniqueName(t), startFetcher(t, b)
		b.CreateTopic(topic, partitions, nil)
		txn := testkafka.NewTxnWriter(t, b, topic)
		txn.Begin()
		txn.Write(0)
		defer txn.End(kgo.TryAbort)
		for p := 1; p < partitions; p++ {
			testkafka.WriteBatch(t, b, testkafka.Numbered(topic, int32(p), 0, p+1)...)
		}
		var g errgroup.Group
		got := make([]int64, partitions)
		for p := range got {
			g.Go(func() (err error) {
				got[p], err = f.HighWatermark(t.Context(), topic, int32(p), offset.TopicID{})
				return err
			})
		}
		require.NoError(t, g.Wait())
		require.Equal(t, []int64{1, 2, 3, 4, 5, 6, 7, 8}, got)

		_, err := f.HighWatermark(t.Context(), topic, 0, offset.TopicID{1})
		require.ErrorIs(t, err, errRecreated)
		_, err = f.HighWatermark(t.Context(), topic+"-missing", 0, offset.TopicID{})
		require.ErrorIs(t, err, kafkaio.ErrGone)
	})
}

func TestHighWatermarkFollowsLeader(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	b.CreateTopic("t", 1, nil)
	testkafka.WriteBatch(t, b, testkafka.Numbered("t", 0, 0, 3)...)
	f := startFetcher(t, b)
	ask := func(ctx context.Context) (int64, error) { return f.HighWatermark(ctx, "t", 0, offset.TopicID{}) }
	_, err := ask(t.Context())
	require.NoError(t, err)

	testkafka.MoveLeader(t, b, "t")
	_, err = ask(t.Context())
	require.ErrorIs(t, err, sarama.ErrNotLeaderForPartition)
	high, err := ask(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 3, high)

	leader := b.Leader("t", 0)
	b.Freeze(leader)
	defer b.Thaw(leader)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = ask(ctx)
	require.ErrorIs(t, err, context.Canceled)
}

func TestPartitionsShareOneHighWatermarkRequest(t *testing.T) {
	t.Parallel()
	p := &watermarkPoller{handle: connection.Options{}.Open(connection.Delivery), wake: make(chan struct{}, 1)}
	require.Same(t, p.join(connection.TopicPartition{Topic: "a"}), p.join(connection.TopicPartition{Topic: "b", Partition: 1}))
	require.Len(t, p.wake, 1)
}
