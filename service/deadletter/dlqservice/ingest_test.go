package dlqservice

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// Transaction markers at the end of a partition must not count as lag forever.
func TestTransactionMarkersAreNotLag(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t) + "-dlq"
		b.CreateTopic(topic, 1, nil)
		c := settings(t, b.Addrs()...)
		c.DeadLetters.DataDir, c.DeadLetters.Topics = t.TempDir(), []string{topic}
		s, ops, err := openOperations(t.Context(), c, true, nil, nil, zap.NewNop())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, ops.Close()) })
		check := ops.CheckIngest
		await := func(want deadletter.IngestState, unread int64) {
			require.Eventually(t, func() bool {
				got := check(t.Context())
				return got.State == want && got.Unread == unread
			}, timeout, 10*time.Millisecond)
		}
		await(deadletter.IngestCurrent, 0)

		testkafka.Produce(t, b, &kgo.Record{Topic: topic})
		testkafka.DeleteRecords(t, b, topic, 1)
		producer := testkafka.Client(t, b, kgo.TransactionalID(topic))
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			require.NoError(t, producer.BeginTransaction())
			require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
			require.NoError(t, producer.EndTransaction(t.Context(), end))
		}
		await(deadletter.IngestBehind, 4)

		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { New(c, nil, zap.NewNop()).Supervise(t.Context(), context.WithoutCancel(t.Context())) })
		await(deadletter.IngestCurrent, 0)
		n, err := s.Count(t.Context(), deadletter.Filter{})
		require.NoError(t, err)
		require.EqualValues(t, 1, n)
	})
}

type checkerFunc func(context.Context) deadletter.IngestStatus

func (f checkerFunc) CheckIngest(ctx context.Context) deadletter.IngestStatus { return f(ctx) }

func TestOnlyFirstDLQIngestStatusCallBlocksInKafkaOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		var troubles []kafkaio.Trouble
		c := startIngestCheck(checkerFunc(func(ctx context.Context) deadletter.IngestStatus {
			if down.Load() {
				<-ctx.Done()
				return deadletter.IngestStatus{State: deadletter.IngestUnknown}
			}
			return deadletter.IngestStatus{State: deadletter.IngestCurrent}
		}), func() []kafkaio.Trouble { return troubles })
		defer c.stop()
		request := func(want deadletter.IngestState, takes time.Duration) {
			t.Helper()
			wait.Sleep(t.Context(), ingestInterval)
			began := time.Now()
			require.Equal(t, want, c.status(t.Context()).State)
			require.Equal(t, takes, time.Since(began))
		}

		request(deadletter.IngestCurrent, 0)
		down.Store(true)
		request(deadletter.IngestUnknown, deadletter.IngestCheckTimeout)
		request(deadletter.IngestUnknown, 0)
		troubles = []kafkaio.Trouble{{Detail: "no room"}}
		request(deadletter.IngestFailing, 0)
	})
}
