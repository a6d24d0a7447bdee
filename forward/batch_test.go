package forward

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

var errAborted = &kafkaio.Error{Class: kafkaio.Aborted, Err: errors.New("the transaction was aborted")}

// trialProducer is a fake producer for a transactional forwarder. It passes the records that are sent to test a
// recovering target to a channel, so that the test can acknowledge them.
type trialProducer struct {
	*cluster
	trials chan []delay.Outgoing
}

// Produce implements Producer.
func (p *trialProducer) Produce(_ string, records []delay.Outgoing) {
	p.trials <- append([]delay.Outgoing(nil), records...)
}

// txnWorld is a fixture in which the test itself drives the ports and ends the transactions.
type txnWorld struct {
	*world
	trials chan []delay.Outgoing
}

// inTransactions runs a test on a transactional forwarder that is ready to send to the topics orders, mails and a-dlq.
func inTransactions(t *testing.T, o Options, test func(w txnWorld, p *Port)) {
	t.Helper()
	o.Transactional = true
	topics := []string{"orders", "mails", "a-dlq"}
	inBubble(t, o, topics, func(w *world) {
		pr := &trialProducer{cluster: w.cluster, trials: make(chan []delay.Outgoing, 16)}
		w.f.Use(pr)
		p := w.open("a-delay", 0)
		for _, topic := range topics {
			p.Expect(topic)
		}
		synctest.Wait()
		test(txnWorld{w, pr.trials}, p)
	})
}

// answer acknowledges records with errs, in order. The last error is repeated for any remaining
// records.
func (w txnWorld) answer(records []delay.Outgoing, errs ...*kafkaio.Error) {
	for i, r := range records {
		w.f.Acks([]kafkaio.Ack{{Tag: r.Tag, Err: errs[min(i, len(errs)-1)]}})
	}
	synctest.Wait()
}

// fail makes the forwarder see the target as failing: it sends a record from a second port and fails that record with err.
func (w txnWorld) fail(target string, err *kafkaio.Error) {
	other := w.open("a-delay", 9)
	defer other.Close()
	other.Apart(target)
	require.Equal(w.t, 1, other.Send(target, entries(0, 1, 10)))
	w.answer(sealAll(other), err)
}

func (w txnWorld) requireNoRoomUsed() {
	w.t.Helper()
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	require.Zero(w.t, w.f.admission.capacity.used)
	for _, l := range w.f.lanes.byName {
		require.Zero(w.t, l.inFlight, l.name)
		require.Zero(w.t, l.txnTrials, l.name)
		require.Zero(w.t, l.batched.bytes, l.name)
		require.Empty(w.t, l.batched.byPort, l.name)
		require.Empty(w.t, l.unanswered, l.name)
	}
}

func sealAll(p *Port) []delay.Outgoing {
	p.Batch(nil)
	return p.Seal(bucket.Endless)
}

func offsetsOf(records []delay.Outgoing) (offsets []int64) {
	for _, r := range records {
		offsets = append(offsets, r.Tag.(*delivery).entry.Offset)
	}
	return offsets
}

func all(o delay.Outcome, offsets ...int64) map[int64]delay.Outcome {
	m := map[int64]delay.Outcome{}
	for _, at := range offsets {
		m[at] = o
	}
	return m
}

func isFull(p *Port) bool {
	_, full := p.Batched()
	return full
}

func signalled(p *Port) bool {
	select {
	case <-p.Ready():
		return true
	default:
		return false
	}
}

func TestRecordsCountAsForwardedOnlyAtCommit(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		es := entries(0, 2, 10)
		es[0].Due, es[1].Due = time.Now().UnixMilli(), time.Now().UnixMilli()
		require.Equal(t, 2, p.Send("orders", es))
		require.Equal(t, 1, p.SendDeadLetters([]bucket.Entry{refusedEntry(2)}))
		require.True(t, signalled(p))
		n, full := p.Batched()
		require.Equal(t, 3, n)
		require.False(t, full)
		require.Equal(t, 3, p.InFlight())
		require.Empty(t, w.trials)

		require.Equal(t, append(es, refusedEntry(2)), p.Batch(nil))
		records := p.Seal(bucket.Endless)
		require.Equal(t, []int64{0, 1, 2}, offsetsOf(records))
		require.Equal(t, "a-dlq", records[2].Topic)
		pass(400 * time.Millisecond)
		require.Zero(t, w.f.Activity().Recent.Forwarded)

		w.answer(records, nil)
		require.Equal(t, map[int64]delay.Outcome{0: delay.Sent, 1: delay.Sent, 2: delay.DeadLettered}, drain(p))
		require.EqualValues(t, 2, w.f.Activity().Recent.Forwarded)
		require.Equal(t, 500*time.Millisecond, w.f.Activity().Recent.P50.Bound)
		w.requireNoRoomUsed()
	})
}

func TestRecordsLeftOutOfTransactionStayPending(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(2, 3, 10))
		p.Send("mails", entries(0, 2, 10))
		records := p.Seal(p.Batch(nil)[0].Key())
		require.Equal(t, []int64{2, 0, 1}, offsetsOf(records))
		require.Zero(t, p.Send("orders", entries(5, 1, 10)), "it would overtake")
		require.Equal(t, all(delay.Returned, 3, 4), drain(p))
		w.answer(records, nil)
		w.requireNoRoomUsed()
	})
}

func TestAbortedTransactionHandsRecordsBackToScheduler(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(0, 1, 10))
		p.Send("mails", entries(1, 1, 10))
		records := sealAll(p)
		p.Send("mails", entries(2, 1, 10))
		w.answer(records, errDown, errAborted)
		p.Unbatch()
		require.Equal(t, all(delay.Returned, 0, 1, 2), drain(p))
		require.Equal(t, "parked", w.lane("orders").State)
		require.Equal(t, "open", w.lane("mails").State)
		require.Empty(t, w.lane("mails").LastError)
		w.requireNoRoomUsed()

		p.Send("mails", entries(1, 1, 10))
		w.f.Acks([]kafkaio.Ack{{Tag: sealAll(p)[0].Tag, Err: errAborted, Uncertain: true}})
		require.Equal(t, all(delay.InDoubt, 1), drain(p))
		require.Equal(t, "open", w.lane("mails").State)
	})
}

func TestTransactionLeavesOutRecordsForFailingTarget(t *testing.T) {
	for name, err := range map[string]*kafkaio.Error{
		"parked":   errDown,
		"isolated": {Class: kafkaio.Transient, Err: errDown.Err, Part: delay.Part{Index: 1, Of: 4}},
	} {
		t.Run(name, func(t *testing.T) {
			inTransactions(t, Options{}, func(w txnWorld, p *Port) {
				p.Send("orders", entries(0, 1, 10))
				p.Send("mails", entries(1, 1, 10))
				w.fail("orders", err)
				records := sealAll(p)
				require.Equal(t, []int64{1}, offsetsOf(records))
				require.Equal(t, all(delay.Returned, 0), drain(p))
				w.answer(records, nil)
				w.requireNoRoomUsed()
			})
		})
	}
}

func TestTransactionKeepsOrderAfterTargetRecovers(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(0, 1, 10))
		w.fail("orders", errDown)
		pass(time.Second)
		require.Equal(t, 1, w.open("a-delay", 1).Send("orders", entries(0, 1, 10)))
		w.answer(<-w.trials, errAborted)
		require.Equal(t, 1, p.Send("orders", entries(1, 1, 10)))
		require.Empty(t, sealAll(p))
		require.Equal(t, all(delay.Returned, 0, 1), drain(p))
	})
}

func TestFailingTargetRecoversOnlyAfterAllProbesAreAnswered(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		w.fail("orders", errDown)
		pass(time.Second)
		require.Equal(t, trialRecords, p.Send("orders", entries(0, 100, 10)))
		require.Empty(t, sealAll(p))
		trial := <-w.trials
		w.answer(trial[:1], errAborted)
		require.Equal(t, all(delay.Returned, 0), drain(p))
		require.Zero(t, p.Send("orders", entries(trialRecords, 1, 10)), "it would overtake the rest of the probe")

		w.answer(trial[1:], errAborted)
		require.Len(t, drain(p), trialRecords-1)
		require.Equal(t, "open", w.lane("orders").State)
		require.Equal(t, 100, p.Send("orders", entries(0, 100, 10)))
		require.Len(t, sealAll(p), 100)
		require.Empty(t, w.trials)
	})
}

func TestFailingTargetDoesNotRecoverIfProbeFails(t *testing.T) {
	for name, ack := range map[string]kafkaio.Ack{
		"target":     {Err: errDown},
		"partition":  {Err: &kafkaio.Error{Class: kafkaio.Transient, Err: errDown.Err, Part: delay.Part{Index: 1, Of: 4}}},
		"record":     {Err: errLarge},
		"unanswered": {Uncertain: true},
	} {
		t.Run(name, func(t *testing.T) {
			inTransactions(t, Options{}, func(w txnWorld, p *Port) {
				w.fail("orders", errDown)
				pass(time.Second)
				p.Send("orders", entries(0, 2, 10))
				trial := <-w.trials
				ack.Tag = trial[0].Tag
				w.f.Acks([]kafkaio.Ack{ack})
				w.answer(trial[1:], errAborted)
				pass(time.Second)
				synctest.Wait() // Lane maintenance runs at this instant too, and may end the isolation between Apart and Send.
				require.Equal(t, "half-open", w.lane("orders").State)
				for _, o := range drain(p) {
					require.Equal(t, delay.Returned, o)
				}
				p.Apart("orders")
				require.Equal(t, 1, p.Send("orders", entries(1, 1, 10)))
				w.answer(<-w.trials, errAborted)
				require.Equal(t, "open", w.lane("orders").State)
			})
		})
	}
}

func TestLaneSendsNothingUntilReplacedProducersProbeIsAnswered(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		w.fail("orders", errDown)
		pass(time.Second)
		p.Send("orders", entries(0, 1, 10))
		w.f.Use(&trialProducer{cluster: w.cluster, trials: w.trials})
		pass(time.Second)
		require.Zero(t, p.Send("orders", entries(1, 1, 10)))
		w.answer(<-w.trials, errAborted)
		require.Equal(t, "half-open", w.lane("orders").State, "the answer is the old producer's")
		require.Equal(t, all(delay.Returned, 0), drain(p))
		require.Equal(t, 2, p.Send("orders", entries(0, 2, 10)))
	})
}

func TestTargetBackoffResetsOnlyWhenTransactionCommits(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		failures := func() int {
			w.f.mu.Lock()
			defer w.f.mu.Unlock()
			return w.f.lanes.byName["orders"].failed
		}
		for range 3 {
			w.fail("orders", errDown)
			pass(time.Second)
			p.Send("orders", entries(0, 1, 10))
			w.answer(<-w.trials, errAborted)
			drain(p)
		}
		w.fail("orders", errAborted)
		require.Equal(t, 3, failures())
		w.fail("orders", nil)
		require.Zero(t, failures())
	})
}

func TestDeadLetterStaysQueuedUntilItsTransactionCommits(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(0, 1, 10))
		first := sealAll(p)
		p.Send("orders", entries(1, 1, 10))
		require.Len(t, p.Batch(nil), 1)
		w.answer(first, errLarge)
		second := p.Seal(bucket.Endless)
		require.Equal(t, []int64{1}, offsetsOf(second), "the dead letter came after Batch")
		w.answer(second, nil)
		require.Equal(t, all(delay.Sent, 1), drain(p))

		for _, setback := range []func(){
			p.Unbatch,
			func() { p.Batch(nil); p.Seal(bucket.Key{Due: math.MinInt64}) },
			func() { w.answer(sealAll(p), errAborted) },
			func() {
				w.answer(sealAll(p), errDown)
				require.Equal(t, 1, p.Held())
				w.answer(<-w.trials, errAborted)
			},
		} {
			setback()
			synctest.Wait()
			n, _ := p.Batched()
			require.Equal(t, 1, n)
			require.Empty(t, drain(p))
		}
		letter := sealAll(p)
		require.Equal(t, "a-dlq", letter[0].Topic)
		w.answer(letter, nil)
		require.Equal(t, all(delay.DeadLettered, 0), drain(p))
		w.requireNoRoomUsed()
	})
}

func TestStoppedPortHandsBackRecordsNotYetInTransaction(t *testing.T) {
	returned := all(delay.Returned, 0, 2, 3)
	abandoned := all(delay.Returned, 0, 2, 3)
	abandoned[1] = delay.InDoubt
	for name, c := range map[string]struct {
		leave func(*Port)
		want  map[int64]delay.Outcome
	}{
		"Withdraw": {(*Port).Withdraw, returned},
		"Abandon":  {(*Port).Abandon, abandoned},
		"Close":    {(*Port).Close, all(delay.Returned)},
	} {
		t.Run(name, func(t *testing.T) {
			inTransactions(t, Options{}, func(w txnWorld, p *Port) {
				w.fail("mails", errDown)
				pass(time.Second)
				p.Send("orders", entries(0, 1, 10))
				tooLarge := sealAll(p)
				p.Send("orders", entries(1, 1, 10))
				sealed := sealAll(p)
				w.answer(tooLarge, errLarge)
				p.Send("orders", entries(2, 1, 10))
				p.Send("mails", entries(3, 1, 10))
				synctest.Wait()

				c.leave(p)
				require.Equal(t, c.want, drain(p))
				require.Empty(t, sealAll(p))
				require.Zero(t, w.lane("a-dlq").InFlight)
				require.Equal(t, 1, w.lane("orders").InFlight)
				w.answer(sealed, nil)
				w.answer(<-w.trials, errLarge)
				require.Zero(t, p.Held())
				w.requireNoRoomUsed()
			})
		})
	}
}

func TestReachingInFlightLimitStartsTransactionEarly(t *testing.T) {
	inTransactions(t, Options{MaxInFlight: 1 << 20}, func(w txnWorld, p *Port) {
		other, trickle := w.open("a-delay", 1), w.open("a-delay", 2)
		require.Equal(t, 1, trickle.Send("mails", entries(0, 1, 10)))
		require.Equal(t, 150, p.Send("orders", entries(0, 150, 1000)))
		require.False(t, isFull(p))
		signalled(p)

		taken := other.Send("orders", entries(0, 1000, 1000))
		require.Less(t, taken, 150)
		require.True(t, isFull(p))
		require.True(t, isFull(other))
		require.False(t, isFull(trickle), "its room is not what they wait for")
		require.True(t, signalled(p))
		pass(time.Second)
		other.Send("orders", entries(int64(taken), 1000, 1000))
		require.False(t, signalled(p), "nothing has changed")

		large, small := sealAll(p), sealAll(other)
		require.False(t, isFull(p))
		w.answer(small, nil)
		drain(other)
		require.Positive(t, other.Send("orders", entries(int64(taken), 1000, 1000)))
		require.False(t, isFull(other), "the transaction under way frees more")
		w.answer(large, nil)
		require.Positive(t, other.Send("orders", entries(1000, 1000, 1000)))
		require.True(t, isFull(other))
	})
}

func TestBusyTargetLeavesCapacityForOtherTargets(t *testing.T) {
	const limit = 1 << 20
	inTransactions(t, Options{MaxInFlight: limit, MaxLanes: 8}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(0, 1000, 1000))
		p.Send("mails", entries(1000, 1000, 1000))
		require.InDelta(t, limit*3/4, w.lane("orders").InFlightBytes, 2000)
		require.Greater(t, w.lane("mails").InFlightBytes, int64(limit/4/8-2000))
	})
}

func TestFailingTargetDoesNotStartTransactionEarly(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		w.fail("orders", errDown)
		p.Send("mails", entries(0, 1, 10))
		require.Zero(t, p.Send("orders", entries(1, 100, 10)))
		require.False(t, isFull(p))
		p.Send("mails", entries(101, fullBatch-1, 10))
		require.True(t, isFull(p))
	})
}

func TestWaitingForTransactionIsNotReportedAsDegraded(t *testing.T) {
	inTransactions(t, Options{}, func(w txnWorld, p *Port) {
		p.Send("orders", entries(0, 1, 10))
		pass(2 * stalledAfter)
		records := sealAll(p)
		require.Empty(t, w.f.Degraded())
		pass(stalledAfter)
		require.Len(t, w.f.Degraded(), 1)
		w.answer(records, nil)
		require.Empty(t, w.f.Degraded())
	})
}
