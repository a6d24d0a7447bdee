package dlqservice

import (
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

// eachRig runs a test with a target of one partition and ten dead letters.
func eachRig(t *testing.T, test func(t *testing.T, x *replayRig)) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) { test(t, tenLetters(t, b)) })
}

func tenLetters(t *testing.T, b testkafka.Broker) *replayRig {
	x := newReplayRig(t, b, 1)
	b.CreateTopic(x.target, 1, nil)
	x.ingest(x.numbered(10)...)
	return x
}

func (x *replayRig) resume(id string) deadletter.Replay {
	x.t.Helper()
	done, err := x.process(&fate{}).Resume(x.t.Context(), id, false, nil)
	require.NoError(x.t, err)
	return done
}

func TestDiscardAfterKillLeavesWhatWasWrittenAsReplayed(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		id := x.killed(deadletter.Request{})
		d := x.process(&fate{})

		discarded, err := d.Change(t.Context(), deadletter.Change{Action: deadletter.Discard})

		require.NoError(t, err)
		written := len(x.arrived())
		require.Contains(t, []int{2, 4}, written)
		require.EqualValues(t, 10-written, discarded.Incidents)
		require.EqualValues(t, written, x.resume(id).Sent)
		x.requireOnce(written)
	})
}

func TestKilledReplayIsRefusedIfItsTargetNoLongerShowsWhatItWrote(t *testing.T) {
	t.Parallel()
	for why, lose := range map[string]func(x *replayRig){
		"no longer has the records from offset 0": func(x *replayRig) { testkafka.DeleteRecords(x.t, x.broker, x.target, 1) },
		"was deleted or recreated": func(x *replayRig) {
			x.broker.DeleteTopic(x.target)
			x.broker.CreateTopic(x.target, 1, nil)
		},
		"has become compacted": func(x *replayRig) { testkafka.SetTopicConfig(x.t, x.broker, x.target, "cleanup.policy", "compact") },
	} {
		t.Run(why, func(t *testing.T) {
			eachRig(t, func(t *testing.T, x *replayRig) {
				id := x.killed(deadletter.Request{})
				lose(x)
				d := x.process(&fate{})

				_, err := d.Replay(t.Context(), deadletter.Request{}, nil)
				require.ErrorContains(t, err, "--resume "+id+" --again")
				_, err = d.Resume(t.Context(), id, false, nil)
				require.ErrorAs(t, err, new(*deadletter.RepeatError))
				require.ErrorContains(t, err, why)
				require.LessOrEqual(t, len(x.arrived()), 4)

				done, err := d.Resume(t.Context(), id, true, nil)
				require.NoError(t, err)
				require.EqualValues(t, 10, done.Sent)
			})
		})
	}
}

func TestSearchNeedsNoRecordFromBeforeTheIntent(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		testkafka.Produce(t, x.broker, &kgo.Record{Topic: x.target, Timestamp: time.Now().Add(30 * time.Minute)})
		id := x.killed(deadletter.Request{})
		testkafka.DeleteRecords(t, x.broker, x.target, 1)

		x.resume(id)

		x.requireOnce(10)
	})
}

// A retry or a carried copy of an earlier replay's record names the same dead letter.
func TestSearchIgnoresRecordsOfOtherReplays(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		id := x.killed(deadletter.Request{})
		testkafka.Produce(t, x.broker, &kgo.Record{Topic: x.target, Value: []byte("10"), Headers: []kgo.RecordHeader{
			{Key: delay.HeaderReplayedFrom, Value: []byte(x.dlq + "/0/9")},
			{Key: delay.HeaderReplayTime, Value: strconv.AppendInt(nil, time.Now().Add(-time.Hour).UnixMilli(), 10)},
		}})

		x.resume(id)

		x.requireOnce(11)
	})
}

func TestKilledReplayFindsItsRecordsInAnyDestination(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]deadletter.Target{"-retry": {Retry: true}, "-billing-redelivery": {Redelivery: "billing"}} {
		t.Run(name, func(t *testing.T) {
			eachRig(t, func(t *testing.T, x *replayRig) {
				x.target += name
				x.broker.CreateTopic(x.target, 2, testkafka.LogAppendTime())
				x.resume(x.killed(deadletter.Request{To: to}))
				x.requireOnce(10)
			})
		})
	}
}

func TestKilledReplayFindsEditedRecords(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		x.options = deadletter.ReplayerOptions{Prechecks: true, Edits: true}

		done := x.resume(x.killed(deadletter.Request{Precheck: `while read -r line; do echo '{"edit":{"value":"1000"}}'; done`}))

		require.Equal(t, []int64{10, 10}, []int64{done.Sent, done.Edited})
		require.Len(t, x.arrived(), 10)
	})
}

// The process is suspended between two requests of a batch, and wakes up after another has finished the replay.
func TestSuspendedProcessWritesNothingAfterATakeover(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		suspended, woken := make(chan struct{}), make(chan struct{})
		suspend := sync.OnceFunc(func() { close(suspended) })
		first := x.process(&fate{request: func(n int64) {
			if n > 1 {
				suspend()
				<-woken
			}
		}})
		ended := make(chan error)
		go func() {
			_, err := first.Replay(t.Context(), deadletter.Request{}, nil)
			ended <- err
		}()
		<-suspended

		_, err := x.process(&fate{}).Replay(t.Context(), deadletter.Request{}, nil)
		close(woken)

		require.ErrorIs(t, <-ended, deadletter.ErrReplaced)
		require.NoError(t, err)
		x.requireOnce(10)
	})
}

func TestSecondScanStopsTheFirst(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		x.options.Batch = 4
		request := deadletter.Request{Again: true}
		second := x.scan(&fate{})
		sends := 0
		var err error
		first := x.scan(&fate{send: func([]delay.Outgoing, deadletter.Checkpoint) {
			if sends++; sends == 2 {
				_, err = second.Replay(t.Context(), request, nil)
			}
		}})

		_, replaced := first.Replay(t.Context(), request, nil)

		require.NoError(t, err)
		require.ErrorIs(t, replaced, deadletter.ErrReplaced)
		x.requireOnce(10)
	})
}

// Without a store, the intent must outlast the smaller batches of the second run. The last two dead letters are merged into the first two.
func TestScanThatIsKilledTwiceSendsEachRecordOnce(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		x := newReplayRig(t, b, 1)
		b.CreateTopic(x.target, 1, nil)
		x.ingest(append(x.numbered(30), x.letter(0, "0", 0), x.letter(0, "1", 1))...)
		request := deadletter.Request{Again: true}
		for _, batch := range []int{32, 2} {
			x.options.Batch = batch
			_, err := x.scan(&fate{killIn: 3}).Replay(t.Context(), request, nil)
			require.ErrorIs(t, err, deadletter.ErrReplaced)
		}

		_, err := x.scan(&fate{}).Replay(t.Context(), request, nil)

		require.NoError(t, err)
		x.requireOnce(30)
	})
}

func TestIntentForManyPartitionsTakesSeveralCommits(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	x := newReplayRig(t, b, 1)
	b.CreateTopic(x.target, 400, nil)
	x.ingest(x.numbered(1000)...)
	group := setup.ReplayGroup(x.config)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Group: group, Err: kerr.OffsetMetadataTooLarge, Count: 1})

	id := x.killed(deadletter.Request{})

	require.NotEmpty(t, testkafka.Committed(t, b, group+".intent-1", x.dlq))
	x.resume(id)
	x.requireOnce(1000)
}

func TestSearchWaitsForALeader(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	x := tenLetters(t, b)
	id := x.killed(deadletter.Request{})
	restore := b.Leaderless(x.target, 0)
	x.options.Patience = 100 * time.Millisecond

	_, err := x.process(&fate{}).Change(t.Context(), deadletter.Change{Action: deadletter.Discard})
	require.ErrorIs(t, err, deadletter.ErrRunning)

	restore()
	x.options.Patience = 0
	x.resume(id)
	x.requireOnce(10)
}

// The broker appends a batch, times out, and then no longer knows the producer, so it would accept the batch again.
func TestWriteOfUnknownOutcomeIsSearchedBeforeItIsRepeated(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	x := tenLetters(t, b)
	d := x.process(&fate{request: func(n int64) {
		if code := map[int64]*kerr.Error{1: kerr.RequestTimedOut, 2: kerr.UnknownProducerID}[n]; code != nil {
			b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: code, Count: 1})
		}
	}})

	done, err := d.Replay(t.Context(), deadletter.Request{}, nil)

	require.NoError(t, err)
	require.EqualValues(t, 10, done.Sent)
	x.requireOnce(10)
}

func TestReplayToHealthyPartitionsIgnoresOneWithoutALeader(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	x := newReplayRig(t, b, 1)
	b.CreateTopic(x.target, 2, nil)
	letters := x.numbered(10)
	for _, r := range letters {
		r.Key = nil
	}
	x.ingest(letters...)
	restore := b.Leaderless(x.target, 1)

	x.resume(x.killed(deadletter.Request{}))

	restore()
	x.requireOnce(10)
}

func TestOnlyTargetsThatCannotBeSearchedGetTransactions(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		x := newReplayRig(t, b, 1)
		b.CreateTopic(x.target, 1, nil)
		plain := x.target
		letters := x.numbered(10)
		x.target += "-compacted"
		b.CreateTopic(x.target, 1, map[string]string{"cleanup.policy": "compact"})
		letters = append(letters, x.numbered(3)...)
		letters[12].Key = nil
		x.ingest(letters...)

		plan, err := x.process(&fate{}).Plan(t.Context(), deadletter.Request{})
		require.NoError(t, err)
		require.Contains(t, plan.Warnings, x.target+" is written in transactions, because it is compacted: its consumers must read only committed records")
		done := x.resume(x.killed(deadletter.Request{}))

		require.Equal(t, []int64{12, 1}, []int64{done.Sent, done.Skipped})
		require.Eventually(t, func() bool { return len(x.arrived()) == 3 }, timeout, 10*time.Millisecond)
		require.True(t, x.arrived()[2].Attrs.IsControl())
		x.target = plain
		x.requireOnce(10)
	})
}

func TestReplayUsesTransactionsUnderExactlyOnce(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		x.config.Delivery = "exactly-once"
		d := x.process(&fate{})
		plan, err := d.Plan(t.Context(), deadletter.Request{})
		require.NoError(t, err)
		require.Contains(t, plan.Warnings[0], "because delivery is exactly-once")

		_, err = d.Replay(t.Context(), deadletter.Request{}, nil)

		require.NoError(t, err)
		for _, r := range committed(t, x.broker, x.target, 10) {
			require.True(t, r.Attrs.IsTransactional())
		}
	})
}

// A frozen follower keeps records above the high watermark, where a search must not miss them.
func TestSearchEndsAfterRecordsThatAreNotYetReplicated(t *testing.T) {
	b := testkafka.Start(t, testkafka.WithBrokers(3), testkafka.WithProperty("broker.session.timeout.ms", "120000"),
		testkafka.WithProperty("replica.lag.time.max.ms", "120000"))
	x := newReplayRig(t, b, 1)
	b.CreateTopicOn(x.target, [][]int32{{0, 1}}, nil)
	cluster := x.cluster("g", &fate{})
	defer cluster.Close()
	admin := cluster.Outlets.(mortalProducers).admin
	only := testkafka.Client(t, testkafka.Only(b, 0), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	require.NoError(t, only.ProduceSync(t.Context(), &kgo.Record{Topic: x.target}).FirstErr())
	b.Freeze(1)
	defer b.Thaw(1)
	require.NoError(t, only.ProduceSync(t.Context(), &kgo.Record{Topic: x.target}, &kgo.Record{Topic: x.target}).FirstErr())

	require.Eventually(t, func() bool {
		replicated, err := admin.HighWatermarks(t.Context(), x.target)
		if err != nil {
			return false
		}
		appended, err := admin.LogEnds(t.Context(), x.target)
		return err == nil && replicated.Partitions[0].Offset <= 1 && appended.Partitions[0].Offset == 3
	}, timeout, 100*time.Millisecond)
}

func TestReplayRecordsWhatItWroteBeforeItsDeadLetterTopicWasDeleted(t *testing.T) {
	if testing.Short() {
		t.Skip("a commit is retried for seconds")
	}
	eachRig(t, func(t *testing.T, x *replayRig) {
		done, err := x.process(&fate{request: func(n int64) {
			if n == 1 {
				x.broker.DeleteTopic(x.dlq)
			}
		}}).Replay(t.Context(), deadletter.Request{}, nil)

		require.NoError(t, err)
		require.Equal(t, deadletter.ReplayDone, done.State)
		x.requireOnce(int(done.Sent))
	})
}

// The last owner used a transaction, as earlier releases always do, and was only suspended.
func TestRecoveryEndsTheLastOwnersTransaction(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		s := x.open()
		_, err := s.Begin(t.Context(), "r", deadletter.Request{}, 3)
		require.NoError(t, errors.Join(err, s.Close()))
		last := testkafka.Client(t, x.broker, kgo.TransactionalID(setup.ReplayGroup(x.config)+"."+x.dlq))
		require.NoError(t, last.BeginTransaction())
		require.NoError(t, last.ProduceSync(t.Context(), &kgo.Record{Topic: x.target, Value: []byte("aborted")}).FirstErr())

		x.resume("r")

		require.Error(t, last.EndTransaction(t.Context(), kgo.TryCommit))
		for i, r := range committed(t, x.broker, x.target, 10) {
			require.Equal(t, strconv.Itoa(i), string(r.Value))
		}
	})
}

func TestReplayResumesWithALoginThatMayUseNoTransactions(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	x := tenLetters(t, b)
	b.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		req := r.(*kmsg.FindCoordinatorRequest)
		resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		for _, key := range req.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: resp.ErrorCode})
		}
		return resp, nil, req.CoordinatorType == 1
	})

	x.resume(x.killed(deadletter.Request{}))

	x.requireOnce(10)
}

// A stream processor keeps a transaction open until its next checkpoint, which can be minutes away.
func TestReplayResumesBehindAnotherProducersOpenTransaction(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		other := testkafka.Client(t, x.broker, kgo.TransactionalID(x.target), kgo.TransactionTimeout(10*time.Minute))
		require.NoError(t, other.BeginTransaction())
		require.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: x.target, Value: []byte("10")}).FirstErr())

		done := x.resume(x.killed(deadletter.Request{}))

		require.EqualValues(t, 10, done.Sent)
		x.requireOnce(11)
	})
}

func TestSearchDoesNotTakeAnAbortedRecordAsSent(t *testing.T) {
	eachRig(t, func(t *testing.T, x *replayRig) {
		var last delay.Outgoing
		send := func(records []delay.Outgoing, _ deadletter.Checkpoint) { last = records[len(records)-1] }
		killed, err := x.process(&fate{killIn: 2, send: send}).Replay(t.Context(), deadletter.Request{}, nil)
		require.ErrorIs(t, err, deadletter.ErrReplaced)
		aborted := &kgo.Record{Topic: x.target, Value: last.Value}
		for _, h := range last.Headers {
			aborted.Headers = append(aborted.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		other := testkafka.Client(t, x.broker, kgo.TransactionalID(x.target))
		require.NoError(t, other.BeginTransaction())
		require.NoError(t, other.ProduceSync(t.Context(), aborted).FirstErr())
		require.NoError(t, other.EndTransaction(t.Context(), kgo.TryAbort))

		x.resume(killed.ID)

		for i, r := range committed(t, x.broker, x.target, 10) {
			require.Equal(t, strconv.Itoa(i), string(r.Value))
		}
	})
}
