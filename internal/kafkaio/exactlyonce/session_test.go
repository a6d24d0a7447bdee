package exactlyonce

import (
	"crypto/rand"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func keys(k ...kmsg.Key) []kmsg.Key { return k }

func TestRecordsAndOffsetsCommitTogether(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		m := w.join()
		got := m.call(kafkaio.Commit{Offset: 2, Metadata: "set", Epoch: offset.EpochOf(0)}, record(w.out, "a"), record(w.out, "b"))()
		require.NoError(t, got.err)
		require.Equal(t, []kafkaio.Class{0, 0}, classes(got.acks))
		require.EqualValues(t, 2, m.metric("produce_records_total", ""))
		require.EqualValues(t, 1, m.metric("transactions_total", "committed"))
		require.True(t, got.acks[0].Released || m.metric("produce_retries_total", "") > 0)
		m.stop()

		claim := w.start().awaitAssign(1)[0]
		require.Equal(t, []any{int64(2), "set", offset.EpochOf(0)}, []any{claim.Committed, claim.Metadata, claim.Epoch})
		w.requireVisible(w.out, "a", "b")
	})
}

func TestQueuedCommitsShareOneTransaction(t *testing.T) {
	t.Parallel()
	const partitions = 8
	b := testkafka.Fake(t)
	w := newWorld(t, b, partitions)
	plain := b.Fault(kfake.Fault{Keys: keys(kmsg.OffsetCommit), Count: -1, Observe: true})
	m := w.join()
	busy := b.Fault(kfake.Fault{Keys: keys(kmsg.AddOffsetsToTxn), Err: kerr.CoordinatorLoadInProgress, Count: -1})
	s, _, _ := m.state()
	done := make(chan error, partitions)
	for p := range int32(partitions) {
		s.Commit([]kafkaio.Commit{{Topic: w.in, Partition: p, Offset: 1, Done: func(err error) { done <- err }}})
	}
	busy.Remove()
	for range partitions {
		require.NoError(t, <-done)
	}
	require.EqualValues(t, 1, m.metric("transactions_total", ""))
	require.Zero(t, plain.Hits())
}

func TestRejectedRecordAbortsOnlyItsSourcePartitionsCommit(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 2)
		b.CreateTopic(w.name+"-small", 1, map[string]string{"max.message.bytes": "1000"})
		large := record(w.name+"-small", "")
		large.Value = make([]byte, 5000)
		_, _ = rand.Read(large.Value)
		m := w.join()
		guilty := m.call(kafkaio.Commit{Offset: 3}, record(w.out, "aborted"), large, record(w.name+"-missing", "x"))
		innocent := m.call(kafkaio.Commit{Partition: 1, Offset: 1}, record(w.out, "committed"))

		got := guilty()
		require.ErrorIs(t, got.err, kafkaio.ErrAborted)
		require.Equal(t, []kafkaio.Class{kafkaio.TooLarge, kafkaio.UnknownTopic, kafkaio.Aborted}, classes(got.acks))
		got = innocent()
		require.NoError(t, got.err)
		require.Equal(t, []kafkaio.Class{0}, classes(got.acks))
		m.stop()
		claims := w.start().awaitAssign(1)
		require.Equal(t, []int64{-1, 1}, []int64{claims[0].Committed, claims[1].Committed})
		w.requireVisible(w.out, "committed")
	})
}

func TestTargetProbeIsWrittenInAbortedTransaction(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		m := w.join()
		require.Nil(t, m.producer.Client().Resolve(t.Context(), w.out))
		require.Equal(t, []kafkaio.Class{kafkaio.Aborted}, classes(m.probe(record(w.out, "probe"))))
		require.Equal(t, []kafkaio.Class{kafkaio.UnknownTopic}, classes(m.probe(record(w.name+"-missing", "probe"))))
		m.mustCommit(1, record(w.out, "a"))
		m.stop()
		require.Equal(t, []kafkaio.Class{kafkaio.Transient}, classes(m.probe(record(w.out, "closed"))))
		w.requireVisible(w.out, "a")
	})
}

func TestHungTargetAbortsOnlySourcePartitionsThatWriteToIt(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 2)
	b.CreateTopic("slow", 1, nil)
	// A timeout does not show whether the batch was written, so the producer would retry it forever.
	b.Fault(kfake.Fault{Keys: keys(kmsg.Produce), Topic: "slow", Err: kerr.RequestTimedOut, Count: -1})
	m := w.join()
	guilty := m.call(kafkaio.Commit{Offset: 2}, record(w.out, "aborted"), record("slow", "x"))
	innocent := m.call(kafkaio.Commit{Partition: 1, Offset: 1}, record(w.out, "committed"))
	got := guilty()
	require.ErrorIs(t, got.err, kafkaio.ErrAborted)
	require.Equal(t, []kafkaio.Class{kafkaio.Transient, kafkaio.Aborted}, classes(got.acks))
	require.EqualValues(t, 1, got.acks[0].Err.Part.Of)
	require.ErrorContains(t, got.acks[0].Err, "produce to slow/0")
	require.NoError(t, innocent().err)
	w.requireVisible(w.out, "committed")
}

func TestRetriedTxnRequestBumpsProducerEpoch(t *testing.T) {
	t.Parallel()
	for _, key := range keys(kmsg.AddOffsetsToTxn, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.Vote) {
		t.Run(key.Name(), func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t)
			w := newWorld(t, b, 1)
			var mu sync.Mutex
			var epochs []int16 // producer epoch of each transaction under transactional id 0-0
			b.Fault(kfake.Fault{Keys: keys(kmsg.AddOffsetsToTxn), TxnID: w.id("0-0"), Count: -1, Observe: true, When: func(r kmsg.Request) bool {
				mu.Lock()
				defer mu.Unlock()
				epochs = append(epochs, r.(*kmsg.AddOffsetsToTxnRequest).ProducerEpoch)
				return true
			}})
			m := w.join()
			fault := b.Fault(kfake.Fault{Keys: keys(key), Err: kerr.RequestTimedOut})
			m.mustCommit(1, record(w.out, "a"))
			require.Equal(t, key != kmsg.Vote, fault.Hits() == 1)
			used := func() int {
				mu.Lock()
				defer mu.Unlock()
				return len(epochs)
			}
			first := used()
			for used() == first {
				m.mustCommit(2)
			}
			mu.Lock()
			defer mu.Unlock()
			require.Equal(t, key == kmsg.Vote, epochs[0] == epochs[first], "Vote is never sent, so it needs no new epoch")
		})
	}
}

func TestMemberRejoinsGroupIfTxnCommitOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join()
	// The first EndTxn commits, but its response is a timeout.
	b.Fault(kfake.Fault{Keys: keys(kmsg.EndTxn), Err: kerr.RequestTimedOut})
	b.Fault(kfake.Fault{Keys: keys(kmsg.EndTxn), Err: kerr.ProducerFenced})
	old, _, _ := m.state()
	got := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "a"))()
	require.ErrorIs(t, got.err, kafkaio.ErrInDoubt)
	require.Len(t, got.acks, 1)
	require.True(t, got.acks[0].Uncertain)

	done := make(chan error, 1)
	old.Commit([]kafkaio.Commit{{Topic: w.in, Done: func(err error) { done <- err }}})
	require.ErrorIs(t, <-done, kafkaio.ErrFenced, "it would rewind the transaction in doubt")
	if m.awaitAssign(2)[0].Committed == 1 {
		w.requireVisible(w.out, "a")
	} else {
		w.requireVisible(w.out)
	}
}

func TestEndTxnIsRetriedPastProducerTimeout(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join(func(s *settings) { s.txn.Patience = time.Second })
	b.Fault(kfake.Fault{Keys: keys(kmsg.EndTxn), Err: kerr.CoordinatorNotAvailable, Count: 15})
	m.mustCommit(1)
	_, _, assigns := m.state()
	require.Equal(t, 1, assigns)
}

func TestRebalanceAbortsOpenTransaction(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join()
	busy := b.Fault(kfake.Fault{Keys: keys(kmsg.TxnOffsetCommit), Err: kerr.CoordinatorLoadInProgress, Count: -1})
	old := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "old"))
	require.NoError(t, busy.Wait(t.Context(), 1))
	b.Fault(kfake.Fault{Keys: keys(kmsg.Heartbeat), Err: kerr.RebalanceInProgress})
	require.EqualValues(t, -1, m.awaitAssign(2)[0].Committed)
	m.mu.Lock()
	acks := classes(m.acks)
	m.mu.Unlock()
	require.Equal(t, []kafkaio.Class{kafkaio.Aborted}, acks, "the call must be over before the assignment")
	busy.Remove()
	require.ErrorIs(t, old().err, kafkaio.ErrFenced)
	m.mustCommit(1, record(w.out, "new"))
	w.requireVisible(w.out, "new")
}

func TestStopAbortsOpenTxn(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join()
	busy := b.Fault(kfake.Fault{Keys: keys(kmsg.TxnOffsetCommit), Err: kerr.CoordinatorLoadInProgress, Count: -1})
	order := make(chan kmsg.Key, 100)
	b.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		if k := kmsg.Key(r.Key()); k == kmsg.EndTxn || k == kmsg.LeaveGroup {
			order <- k
		}
		return nil, nil, false
	})
	open := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "open"))
	require.NoError(t, busy.Wait(t.Context(), 1))
	m.stop()
	require.Error(t, open().err)
	require.Equal(t, kmsg.EndTxn, <-order)
	w.requireVisible(w.out)
}

func TestTxnOffsetCommitErrorCodesMapToSchedulerErrors(t *testing.T) {
	t.Parallel()
	for code, want := range map[*kerr.Error]error{
		kerr.IllegalGeneration:        kafkaio.ErrFenced,
		kerr.OffsetMetadataTooLarge:   kafkaio.ErrMetadataTooLarge,
		kerr.InvalidCommitOffsetSize:  kafkaio.ErrMetadataTooLarge,
		kerr.GroupAuthorizationFailed: kafkaio.ErrUnavailable,
		kerr.UnknownTopicOrPartition:  kafkaio.ErrUnavailable, // not ErrGone, because the metadata still shows the topic
	} {
		t.Run(code.Message, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t)
			w := newWorld(t, b, 1)
			m := w.join()
			refusal := b.Fault(kfake.Fault{Keys: keys(kmsg.TxnOffsetCommit), Err: code, Count: -1})
			got := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "aborted"))()
			refusal.Remove()
			require.ErrorIs(t, got.err, want)
			require.NotErrorIs(t, got.err, kafkaio.ErrGone)
			require.Equal(t, []kafkaio.Class{kafkaio.Aborted}, classes(got.acks))
			if next := m.call(kafkaio.Commit{Offset: 2})().err; code == kerr.IllegalGeneration {
				require.ErrorIs(t, next, kafkaio.ErrFenced)
			} else {
				require.NoError(t, next)
			}
			w.requireVisible(w.out)
		})
	}
}

func TestMemberWithFencedTransactionsJoinsAgainWhileItsHeartbeatsSucceed(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	m := w.join()
	refusal := b.Fault(kfake.Fault{Keys: keys(kmsg.TxnOffsetCommit), Err: kerr.UnknownMemberID, Count: -1})
	require.ErrorIs(t, m.call(kafkaio.Commit{Offset: 1}, record(w.out, "aborted"))().err, kafkaio.ErrFenced)
	refusal.Remove()

	m.awaitAssign(2)
	m.mustCommit(1, record(w.out, "sent"))
	w.requireVisible(w.out, "sent")
}

func TestOffsetCommitFailsIfSourceTopicWasRecreated(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		m := w.join(func(s *settings) { s.group.MetadataRefresh = time.Hour })
		b.DeleteTopic(w.in)
		b.CreateTopic(w.in, 1, nil)
		require.ErrorIs(t, m.call(kafkaio.Commit{Offset: 1}, record(w.out, "a"))().err, kafkaio.ErrGone)
		m.stop()
		require.EqualValues(t, -1, w.start().awaitAssign(1)[0].Committed)
		w.requireVisible(w.out)
	})
}

func TestLargeOffsetCommitIsSplit(t *testing.T) {
	t.Parallel()
	const partitions = 200
	b := testkafka.Fake(t)
	w := newWorld(t, b, partitions)
	m := w.join()
	tooLarge := b.Fault(kfake.Fault{Keys: keys(kmsg.TxnOffsetCommit), Err: kerr.InvalidCommitOffsetSize, Count: -1, When: func(r kmsg.Request) bool {
		return len(r.(*kmsg.TxnOffsetCommitRequest).Topics[0].Partitions) > 20
	}})
	busy := b.Fault(kfake.Fault{Keys: keys(kmsg.AddOffsetsToTxn), Err: kerr.CoordinatorLoadInProgress, Count: -1})
	var calls []func() result
	for p := range int32(partitions) {
		calls = append(calls, m.call(kafkaio.Commit{Partition: p, Offset: 1, Metadata: strings.Repeat("x", 4000)}))
	}
	busy.Remove()
	for _, wait := range calls {
		require.NoError(t, wait().err)
	}
	require.Positive(t, tooLarge.Hits())
	require.EqualValues(t, 1, m.metric("transactions_total", ""))
	m.stop()
	for _, c := range w.start().awaitAssign(1) {
		require.EqualValues(t, 1, c.Committed)
	}
}

func TestOversizeCommitMetadataFailsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	w := newWorld(t, testkafka.Need(t), 2) // Use a real broker: the embedded one does not limit commit metadata.
	m := w.join()
	large := m.call(kafkaio.Commit{Offset: 1, Metadata: strings.Repeat("x", 5000)}, record(w.out, "aborted"))
	other := m.call(kafkaio.Commit{Partition: 1, Offset: 1}, record(w.out, "committed"))
	require.ErrorIs(t, large().err, kafkaio.ErrMetadataTooLarge)
	require.NoError(t, other().err)
	w.requireVisible(w.out, "committed")
}

func TestSmallTxnWaitsWhileLargeTxnIsRunning(t *testing.T) {
	for _, c := range []struct {
		writing, waiting int
		due              bool
	}{{0, 0, true}, {largeTxn - 1, 1, true}, {largeTxn, 1, false}, {largeTxn, largeTxn, true}, {10 * enoughRecords, enoughRecords, true}} {
		s := session{writing: c.writing, queue: []*call{{since: time.Now()}}}
		s.queue[0].Records = make([]delay.Outgoing, c.waiting)
		_, due := s.due()
		require.Equal(t, c.due, due, "%+v", c)
	}
}

func TestOnlyBurstOpensThirdTransaction(t *testing.T) {
	for _, c := range []struct {
		open, waiting int
		due           bool
	}{{1, 1, true}, {2, splitRecords - 1, false}, {2, splitRecords, true}, {3, splitRecords, false}} {
		s := session{open: c.open, queue: []*call{{since: time.Now()}}}
		s.queue[0].Records = make([]delay.Outgoing, c.waiting)
		_, due := s.due()
		require.Equal(t, c.due, due, "%+v", c)
	}
}

func TestBurstIsDividedAmongTransactions(t *testing.T) {
	t.Parallel()
	const partitions = 6
	b := testkafka.Fake(t)
	w := newWorld(t, b, partitions)
	var recycled atomic.Int64
	m := w.join(func(s *settings) {
		s.recycle = func(records []delay.Outgoing) { recycled.Add(int64(len(records))) }
	})
	busy := b.Fault(kfake.Fault{Keys: keys(kmsg.AddOffsetsToTxn), Err: kerr.CoordinatorLoadInProgress, Count: -1})
	var calls []func() result
	for p := range int32(partitions) {
		records := make([]delay.Outgoing, splitRecords/2)
		for i := range records {
			records[i] = record(w.out, "x")
		}
		calls = append(calls, m.call(kafkaio.Commit{Partition: p, Offset: 1}, records...))
	}
	busy.Remove()
	for _, call := range calls {
		got := call()
		require.NoError(t, got.err)
		require.Len(t, got.acks, splitRecords/2)
	}
	require.EqualValues(t, maxOpen, m.metric("transactions_total", "committed"))
	require.EqualValues(t, partitions*splitRecords/2, recycled.Load())
}

func TestTransactionsOfOneSourcePartitionCommitInOrder(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newWorld(t, b, 1)
		m := w.join()
		var values []string
		var calls []func() result
		for i := range 10 {
			values = append(values, strings.Repeat("x", i+1))
			calls = append(calls, m.call(kafkaio.Commit{Offset: int64(i + 1)}, record(w.out, values[i])))
		}
		for _, wait := range calls {
			require.NoError(t, wait().err)
		}
		m.stop()
		require.EqualValues(t, 10, w.start().awaitAssign(1)[0].Committed)
		w.requireVisible(w.out, values...)
	})
}
