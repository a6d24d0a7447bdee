package kafka

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

func succeed(context.Context, *delay.Record) error { return nil }

// awaitStall waits until a partition is stalled for a reason and returns the detail.
func (s *service) awaitStall(reason string) (detail string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		for _, stall := range s.consumer.Stalled() {
			if stall.Reason == reason {
				detail = stall.Detail
			}
		}
		return detail != ""
	}, testkafka.Timeout, 20*time.Millisecond)
	return detail
}

func TestRetryConsumerNamesOpenTransactionThatBlocksIt(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the fetcher's status interval")
	}
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.WriteBatch(t, b, &kgo.Record{Topic: topic, Value: []byte("before")})
		w := testkafka.NewTxnWriter(t, b, topic)
		w.Begin()
		w.Write(1)
		id, _, err := w.Client.ProducerID(t.Context())
		require.NoError(t, err)
		testkafka.WriteBatch(t, b, &kgo.Record{Topic: topic, Value: []byte("after")})

		o := serviceOptions(t, b, topic)
		o.HangingAfter = 100 * time.Millisecond
		s := startService(t, o, succeed)
		require.Contains(t, s.awaitStall(retry.StallHangingTransaction), fmt.Sprintf("producer id %d has been open at offset 1 ", id))
		require.Zero(t, s.called("after"))
		w.End(kgo.TryAbort)
		require.Eventually(t, func() bool { return s.called("after") == 1 && len(s.consumer.Stalled()) == 0 }, testkafka.Timeout, 20*time.Millisecond)
		require.Equal(t, 2, s.values())
	})
}
