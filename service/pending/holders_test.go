package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestSearchByDelayNameFlagsOpenTransactionThatHidesRecords(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testkafka.Fake(t), nil)
	producer := testkafka.Client(t, f.b, kgo.TransactionalID(f.topic), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), f.delayed("", "open", time.Hour)).FirstErr())
	f.produce(f.delayed("n", "behind it", time.Hour))

	_, hidden, err := f.stableBounds(t.Context(), f.topic, lastPoll)
	require.NoError(t, err)
	require.Equal(t, f.at(0), hidden)

	require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
	h, err := f.Holders(t.Context(), f.topic, []byte("key-n"), []byte("n"), nil)
	require.NoError(t, err)
	require.Zero(t, h.Hidden)
	require.Len(t, h.Own, 1)
	require.Equal(t, f.at(1), h.Own[0].Position)
	require.True(t, h.Own[0].SafeUntil.After(time.Now()))
}
