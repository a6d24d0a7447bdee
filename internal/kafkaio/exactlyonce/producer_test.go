package exactlyonce

import (
	"context"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
)

// sessions is a group handler that sends each new session on the channel.
type sessions chan kafkaio.Session

func (sessions) Quiesce(context.Context) {}

func (sessions) Release(context.Context) {}

func (c sessions) Assign(s kafkaio.Session, _ []kafkaio.Claim) { c <- s }

func TestBrokerTimeCanBeReadFromTransactionalOffsetCommit(t *testing.T) {
	b := testkafka.Need(t)
	name, cluster, log := testkafka.UniqueName(t), connection.Options{Brokers: b.Addrs()}, zaptest.NewLogger(t)
	b.CreateTopic(name, 1, nil)
	exact, err := New(produce.TransactorOptions{Options: produce.Options{Options: cluster}, ID: name}, func([]kafkaio.Ack) {}, nil, log, nil)
	require.NoError(t, err)
	defer exact.Close()
	assigned := make(sessions, 10)
	g, err := group.New(group.Options{
		Options: cluster, ID: name, SessionTimeout: 3 * time.Minute, RebalanceTimeout: 3 * time.Minute,
		Match: func(topic string) bool { return topic == name }, ExactlyOnce: exact,
	}, assigned, log, nil)
	require.NoError(t, err)
	ctx, leave := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	defer func() { leave(); require.NoError(t, <-done) }()
	var s kafkaio.Session
	testkafka.RequireReturns(t, func() { s = <-assigned })

	before, stored := time.Now().Truncate(time.Millisecond), make(chan error, 1)
	s.(kafkaio.Transactor).Transact(kafkaio.Commit{Topic: name, Done: func(err error) { stored <- err }}, nil)
	require.NoError(t, <-stored)
	w, err := kafkaadmin.NewBrokerClock(cluster, name)
	require.NoError(t, err)
	defer w.Close()
	at, err := w.Stamped(t.Context())
	require.NoError(t, err)
	require.WithinRange(t, at, before, time.Now())
}

func TestLastCommittedOffsetExcludesOffsetsOfOpenTxn(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		ctx, name := t.Context(), testkafka.UniqueName(t)
		b.CreateTopic(name, 1, nil)
		admin, err := kafkaadmin.New(connection.Options{Brokers: b.Addrs()})
		require.NoError(t, err)
		defer admin.Close()
		want := map[string]map[int32]connection.Committed{name: {0: {Offset: 1}}}
		require.NoError(t, admin.Commit(ctx, name, want))
		c := testkafka.Client(t, b, kgo.TransactionalID(name), kgo.TransactionTimeout(5*time.Minute), kgo.MaxVersions(kversion.V3_5_0()))
		id, epoch, err := c.ProducerID(ctx)
		require.NoError(t, err)
		_, err = (&kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name}).RequestWith(ctx, c)
		require.NoError(t, err)
		pending, err := (&kmsg.TxnOffsetCommitRequest{
			TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2}}}},
		}).RequestWith(ctx, c)
		require.NoError(t, err)
		require.Zero(t, pending.Topics[0].Partitions[0].ErrorCode)

		got, err := admin.LastCommitted(ctx, name, name)
		require.NoError(t, err)
		require.Equal(t, want, got)
		_, err = admin.Committed(ctx, name, name)
		require.ErrorIs(t, err, sarama.ErrUnstableOffsetCommit)
	})
}
