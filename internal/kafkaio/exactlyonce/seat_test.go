package exactlyonce

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
)

func TestStartAbortsTxnLeftByKilledProcess(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		w.leaveOpen(w.id("0-" + strconv.Itoa(produce.PoolSize-1)))
		require.EqualValues(t, -1, w.start().awaitAssign(1)[0].Committed)
		w.requireVisible(w.out)
	})
}

func TestOpenTxnsAreEndedWhenGroupShrinks(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 2)
		stays := w.join()
		leaves := w.join()
		stays.awaitAssign(2)
		w.leaveOpen(w.id("1-3"))
		leaves.stop()
		stays.eventually(func() bool { _, claims, _ := stays.state(); return len(claims) == 2 })
		w.requireVisible(w.out)
	})
}

func TestOnlyOneMemberEndsTxnsOfDepartedMembers(t *testing.T) {
	before, now := []string{"b", "c", "d", "e", "f"}, []string{"a", "c", "e"}
	require.Equal(t, []int{3, 4}, vacated(before, now, "c"))
	require.Empty(t, vacated(before, now, "e"))
	require.Empty(t, vacated(nil, now, "a"))
	require.Empty(t, vacated(now, before, "c"))
}

func TestNewMembersReuseTransactionalIDsOfDepartedMembers(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 2)
	const idsOfTwoMembers = 2*produce.PoolSize + 1
	admin := testkafka.Admin(t, b)
	last := w.join()
	for range 2 {
		next := w.join()
		w.eventually(func() bool { // The older member may still be taking its ids.
			ids, err := admin.ListTransactions(t.Context(), nil, nil)
			return err == nil && len(ids) >= idsOfTwoMembers
		})
		last.stop()
		last = next
	}
	ids, err := admin.ListTransactions(t.Context(), nil, nil)
	require.NoError(t, err)
	require.Len(t, ids, idsOfTwoMembers)
}

func TestMemberRecoversFromFencedTxnIDsWithoutRebalance(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		m := w.join()
		m.mustCommit(1, record(w.out, "a"))
		for i := range produce.PoolSize {
			_, _, err := testkafka.Client(t, b, kgo.TransactionalID(w.id("0-"+strconv.Itoa(i)))).ProducerID(t.Context())
			require.NoError(t, err)
		}
		m.mustCommit(2, record(w.out, "b"))
		_, _, assigns := m.state()
		require.Equal(t, 1, assigns)
		w.requireVisible(w.out, "a", "b")
	})
}

func TestRemovedMemberCannotCommit(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		static := func(s *settings) { s.group.InstanceID = "one" }
		zombie := w.join(static)
		successor := w.join(static)
		require.ErrorIs(t, zombie.call(kafkaio.Commit{Offset: 9}, record(w.out, "zombie"))().err, kafkaio.ErrFenced)
		successor.mustCommit(1, record(w.out, "a"))
		w.requireVisible(w.out, "a")
	})
}

func TestMemberDoesNotJoinGroupUntilInitProducerIDSucceeds(t *testing.T) {
	t.Parallel()
	for code, fix := range map[*kerr.Error]string{
		kerr.TransactionalIDAuthorizationFailed: "grant Write and Describe on the transactional ids with the prefix",
		kerr.UnsupportedVersion:                 "set delivery to at-least-once",
		kerr.CoordinatorNotAvailable:            "transaction.state.log.replication.factor",
	} {
		t.Run(code.Message, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t)
			w := newWorld(t, b, 1)
			joins := b.Fault(kfake.Fault{Keys: keys(kmsg.JoinGroup), Count: -1, Observe: true})
			refusal := b.Fault(kfake.Fault{Keys: keys(kmsg.InitProducerID), Err: code, Count: -1})
			m := w.start(func(s *settings) { s.txn.Patience = time.Second })
			m.eventually(func() bool { return strings.Contains(m.group.Status().LastError, fix) })
			require.Zero(t, joins.Hits())
			refusal.Remove()
			m.awaitAssign(1)
		})
	}
}

func TestTxnTimeoutAboveBrokerMaximumNamesSettingToLower(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		m := newWorld(t, b, 1).start(func(s *settings) { s.txn.Timeout = time.Hour })
		m.eventually(func() bool { return strings.Contains(m.group.Status().LastError, "lower transaction.timeout") })
	})
}

func TestMissingTxnACLIsNotReportedAsTopicError(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join(func(s *settings) { s.group.RebalanceTimeout = 15 * time.Second }) // Transact calls give up after a third of this.
	revoked := b.Fault(kfake.Fault{
		Keys: keys(kmsg.InitProducerID, kmsg.AddOffsetsToTxn, kmsg.AddPartitionsToTxn, kmsg.EndTxn),
		Err:  kerr.TransactionalIDAuthorizationFailed, Count: -1,
	})
	require.Equal(t, []kafkaio.Class{kafkaio.Transient}, classes(m.probe(record(w.out, "probe"))))
	for range produce.PoolSize {
		got := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "refused"))()
		require.ErrorIs(t, got.err, kafkaio.ErrUnavailable)
		require.ErrorContains(t, got.err, "grant Write and Describe")
		require.Equal(t, []kafkaio.Class{kafkaio.Aborted}, classes(got.acks))
	}
	m.eventually(func() bool { return m.producer.Err() != nil })
	require.ErrorContains(t, m.producer.Err(), "grant Write and Describe")
	revoked.Remove()
	m.eventually(func() bool { return m.metric("transactional_ids_blocked", "") == 0 })
	require.NoError(t, m.producer.Err())
	m.mustCommit(1, record(w.out, "a"))
	w.requireVisible(w.out, "a")
}

func TestCommitUsesAnotherTransactionalIDIfOneStaysBusy(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join(func(s *settings) { s.txn.Patience = 2 * time.Second })
	block := func(i int) *kfake.FaultHandle {
		return b.Fault(kfake.Fault{
			Keys: keys(kmsg.InitProducerID, kmsg.AddOffsetsToTxn), TxnID: w.id("0-" + strconv.Itoa(i)), Err: kerr.ConcurrentTransactions, Count: -1,
		})
	}
	for i := range produce.PoolSize - 1 {
		block(i)
	}
	m.mustCommit(1)
	require.NoError(t, m.producer.Err())

	last := block(produce.PoolSize - 1)
	waits := m.call(kafkaio.Commit{Offset: 2})
	m.eventually(func() bool { return m.producer.Err() != nil })
	require.ErrorContains(t, m.producer.Err(), "restore the partitions")
	require.EqualValues(t, produce.PoolSize, m.metric("transactional_ids_blocked", ""))
	last.Remove()
	require.NoError(t, waits().err)
}
