package kafka

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

// A transactor that was fenced during a commit accepts no more calls, so its error must be fatal. With ErrUncertain alone,
// the consumer would wait forever and still look healthy.
func TestFencedTransactorGivesFatalError(t *testing.T) {
	inDoubt := fmt.Errorf("%w: fenced", produce.ErrInDoubt)
	err := transactError(t.Context(), inDoubt)
	require.ErrorIs(t, err, retry.ErrUncertain)
	require.ErrorIs(t, err, retry.ErrFatal)

	ctx, leave := context.WithCancel(t.Context())
	leave()
	err = transactError(ctx, inDoubt)
	require.ErrorIs(t, err, retry.ErrUncertain)
	require.NotErrorIs(t, err, retry.ErrFatal)
}

func TestTransactReportsEveryRejectedRecord(t *testing.T) {
	b := testkafka.Fake(t, kfake.SeedTopics(1, "a", "strict"))
	b.CreateTopic("small", 1, map[string]string{"max.message.bytes": "70"})
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "strict", Err: kerr.InvalidRecord, Count: -1})
	o := ProducerOptions{Options: Options{Brokers: b.Addrs()}, Patience: testkafka.Timeout}
	x, err := produce.NewTransactor(produce.TransactorOptions{Options: o.forProducer(), ID: "x"}, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	defer x.Close(t.Context())
	records := []delay.Outgoing{{Topic: "a"}, {Topic: "small", Value: make([]byte, 1000)}, {Topic: "strict"}}

	var public *kafkaio.RecordError
	require.ErrorAs(t, x.Transact(t.Context(), records, produce.GroupOffsets{}), &public)
	require.Len(t, public.Others, 1)
	require.Equal(t, []int{1, 2}, []int{public.Index, public.Others[0].Index})
	require.Equal(t, kafkaio.TooLarge, public.Err.Class)

	r := &retryTransactor{transactor: x, group: "g"}
	err = r.Transact(t.Context(), records, &group.Session{}, kafkaio.Commit{Topic: "a"})
	var refused *kafkaio.RecordError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, 1, refused.Index)
	require.ErrorIs(t, retry.ProduceError(refused.Err, false), retry.ErrTooLarge)
	require.Len(t, refused.Others, 1)
	require.Equal(t, 2, refused.Others[0].Index)
	require.ErrorIs(t, retry.ProduceError(refused.Others[0].Err, false), retry.ErrRejected)
}
