package deadletter

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter/internal/refetch"
)

func TestReplaySkipsRecordsThatBrokerRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.refuse = func(r delay.Outgoing) string {
			if string(r.Value) == "a-dlq/0/4" || string(r.Value) == "a-dlq/0/5" {
				return "too large"
			}
			return ""
		}
		p, _ := w.process(0)
		done, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, done.State)
		require.Equal(t, []int64{20, 18, 2, 0}, []int64{done.Selected, done.Sent, done.Skipped, done.Left})
		require.Equal(t, map[State]int{Replayed: 18, Open: 2}, w.journal.states())
		require.Equal(t, "too large", w.journal.note("a-dlq", 0, 4))
	})
}

func TestStoppedReplayResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, _ := w.process(0)
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(2500*time.Millisecond, stop)
		half, err := p.Replay(ctx, Request{By: "anna", Rate: 4}, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayStopped, half.State)
		require.Equal(t, "stopped by anna", half.Why)
		require.Equal(t, half.Selected, half.Sent+half.Left)
		require.InDelta(t, 10, half.Sent, 2)

		rest, err := p.Resume(t.Context(), half.ID, false, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, rest.State)
		w.requireOnce(t)
	})
}

func TestReplayObeysRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, _ := w.process(0)
		began := time.Now()
		var seen []int64
		_, err := p.Replay(t.Context(), Request{Rate: 2}, func(r Replay) { seen = append(seen, r.Sent) })
		require.NoError(t, err)
		require.InDelta(t, 10, time.Since(began).Seconds(), 1)
		for i := 1; i < len(seen); i++ {
			require.LessOrEqual(t, seen[i]-seen[i-1], int64(1), "it came in bursts: %v", seen)
		}
		require.Equal(t, int64(20), seen[len(seen)-1])
	})
}

// Each transaction in turn loses its response, alone or together with the next one. By then Kafka may have checkpoints of this
// replay and of other partitions, and none of them proves that the transaction has committed.
func TestReplaySendsOnceIfTxnCommitOutcomeIsUnknown(t *testing.T) {
	const transactions = 7
	for n := 1; n <= transactions; n++ {
		for _, unanswered := range []map[int]txnOutcome{
			{n: txnCommitted},
			{n: txnAborted},
			{n: txnCommitted, n + 1: txnCommitted},
			{n: txnCommitted, n + 1: txnAborted},
			{n: txnAborted, n + 1: txnCommitted},
			{n: txnAborted, n + 1: txnAborted},
		} {
			t.Run(fmt.Sprint(unanswered), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newReplayEnvWithSkips()
					w.brokers.unanswered = unanswered
					w.replay(t, Request{}, 3)
					require.GreaterOrEqual(t, w.brokers.transactions, transactions)
					w.requireOnce(t)
				})
			})
		}
	}
}

// An earlier replay of the same dead letters has left checkpoints at or above this one's.
func TestEarlierReplaysCheckpointDoesNotProveCommit(t *testing.T) {
	for _, batch := range []int{3, 20} {
		synctest.Test(t, func(t *testing.T) {
			w := newReplayEnv()
			w.replay(t, Request{}, batch)
			w.brokers.arrived = nil
			w.brokers.unanswered = map[int]txnOutcome{w.brokers.transactions + 1: txnAborted}
			w.replay(t, Request{Again: true}, batch)
			w.requireArrivedOnce(t)
		})
	}
}

func TestReplayPlacesRecordByPartitionerOfItsTarget(t *testing.T) {
	const partitions, original = 1000, 7
	key := []byte("k")
	hashed := func(p delay.Partitioner) int32 { return p.Place("", nil).Partition(key, partitions) }
	partitioners := map[string]delay.Partitioner{"a": delay.OriginalPartition, "b": delay.OriginalPartition, "c": delay.CRC32, "d": delay.FNV1a}
	letter := func(more ...string) delay.Record {
		return failureOf(string(key), 1, append(more, "last-error-msg", "no", "original-partition", strconv.Itoa(original))...)
	}
	for name, c := range map[string]struct {
		letter delay.Record
		to     Target
		want   int32
	}{
		"its original topic":   {letter(), Target{}, original},
		"another topic":        {letter(), Target{Topic: "b"}, hashed(delay.Murmur2)},
		"another partitioner":  {letter(), Target{Topic: "c"}, hashed(delay.CRC32)},
		"its target topic":     {letter("target-topic", "d"), Target{}, hashed(delay.FNV1a)},
		"its retry topic":      {letter(), Target{Retry: true}, hashed(delay.Murmur2)},
		"its redelivery topic": {letter("target-group", "g"), Target{}, hashed(delay.Murmur2)},
		"an uncertain target":  {letter("target-topic", "__internal"), Target{Topic: "a"}, hashed(delay.Murmur2)},
	} {
		t.Run(name, func(t *testing.T) {
			w := replayEnvOf(c.letter)
			p, _ := w.process(0)
			p.cluster.Partitioner = func(_ context.Context, target string) (delay.Partitioner, error) { return partitioners[target], nil }
			_, err := p.Replay(t.Context(), Request{To: c.to}, nil)
			require.NoError(t, err)
			require.Len(t, w.brokers.arrived, 1)
			require.Equal(t, c.want, w.brokers.arrived[0].Placement.Partition(key, partitions))
		})
	}
}

func TestReplaySendsEachRecordOnceDespiteShortOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		tries := 0
		w.brokers.fail = func() error {
			tries++
			if tries%3 != 0 {
				return errors.New("no leader")
			}
			w.journal.mu.Lock()
			defer w.journal.mu.Unlock()
			w.journal.unavailable = 3
			return nil
		}
		p, _ := w.process(0)
		_, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		w.requireOnce(t)
	})
}

func TestReplayStartsAfterBrokerOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.silent = 5
		p, _ := w.process(0)
		_, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		w.requireOnce(t)

		w.brokers.silent = 1 << 30
		began := time.Now()
		a, err := p.Replay(t.Context(), Request{Again: true}, nil)
		require.ErrorContains(t, err, "no broker answers")
		require.Equal(t, ReplayStopped, a.State)
		require.InDelta(t, defaultReplayTimeout.Seconds(), time.Since(began).Seconds(), 5)
	})
}

func TestReplayStopsOnPersistentSendError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.fail = func() error { return ErrStuck }
		p, _ := w.process(0)
		a, err := p.Replay(t.Context(), Request{}, nil)
		require.ErrorIs(t, err, ErrStuck)
		require.Equal(t, ReplayStopped, a.State)
		require.Contains(t, a.Why, "the brokers reject the records")
		w.brokers.fail = nil
		_, err = p.Resume(t.Context(), a.ID, false, nil)
		require.NoError(t, err)
		w.requireOnce(t)
	})
}

func TestReplaySkipsDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.starts["a-dlq"] = 2
		log := w.brokers.letters["a-dlq"][0]
		w.brokers.letters["a-dlq"][0] = append(append([]delay.Record{}, log[:6]...), log[9:]...)
		p, _ := w.process(0)
		done, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, []int64{20, 13, 7, 0}, []int64{done.Selected, done.Sent, done.Skipped, done.Left})
		require.Equal(t, refetch.WhyExpired, w.journal.note("a-dlq", 0, 1))
		require.Equal(t, refetch.WhyCompacted, w.journal.note("a-dlq", 0, 7))
	})
}

func TestReplaySkipsRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.id = offset.TopicID{8}
		p, _ := w.process(0)
		done, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, int64(20), done.Skipped)
		require.Equal(t, refetch.WhyRecreated, w.journal.note("b-dlq", 0, 0))
		require.Empty(t, w.brokers.arrived)
	})
}

func TestReplayIgnoresDeadLettersAddedAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, _ := w.process(0)
		w.brokers.fail = func() error {
			w.brokers.addDeadLetters("a-dlq", 0, "a", 3) // Every replayed record is dead-lettered again.
			w.journal.read(w.brokers)
			return nil
		}
		done, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, int64(20), done.Sent)
	})
}

func TestConcurrentReplayIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		first, _ := w.process(0)
		second, _ := w.process(0)
		over := make(chan error)
		go func() {
			_, err := first.Replay(t.Context(), Request{Rate: 0.2}, nil)
			over <- err
		}()
		time.Sleep(50 * time.Second) //nolint:forbidigo // the first replay sends only heartbeats meanwhile
		_, err := second.Replay(t.Context(), Request{}, nil)
		require.ErrorIs(t, err, ErrRunning)
		require.NoError(t, <-over)
		w.requireOnce(t)
	})
}

// A process may be suspended for so long that another one takes over its replay.
func TestFencedReplayStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		suspended, _ := w.process(0)
		awake, resume := make(chan struct{}), make(chan struct{})
		sends := 0
		w.brokers.fail = func() error {
			if sends++; sends == 2 {
				close(awake)
				w.brokers.mu.Unlock()
				<-resume
				w.brokers.mu.Lock()
				if w.brokers.owners["a-dlq"] > 1 {
					return ErrReplaced
				}
			}
			return nil
		}
		over := make(chan error)
		go func() {
			_, err := suspended.Replay(t.Context(), Request{By: "anna"}, nil)
			over <- err
		}()
		<-awake
		synctest.Wait() // Let the suspended replay's other journal calls finish, because they count as heartbeats.
		w.journal.mu.Lock()
		for _, r := range w.journal.replays {
			r.alive = time.Now().Add(-time.Minute)
		}
		w.journal.mu.Unlock()
		other, _ := w.process(0)
		_, err := other.Replay(t.Context(), Request{By: "bert"}, nil)
		require.NoError(t, err)
		close(resume)
		require.ErrorIs(t, <-over, ErrReplaced)
		w.requireOnce(t)
	})
}

func TestReplayIsRefusedIfLastOneUsedOtherIncidentStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		first, _ := w.process(0)
		_, err := first.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		w.journal = newFakeJournal(w.brokers)
		second, _ := w.process(0)
		a, err := second.Replay(t.Context(), Request{}, nil)
		require.ErrorIs(t, err, ErrRequest)
		require.ErrorContains(t, err, "another incident store")
		require.Equal(t, ReplayStopped, a.State)
		require.Len(t, w.brokers.arrived, 20)
		_, err = second.Replay(t.Context(), Request{Again: true}, nil)
		require.NoError(t, err)
		require.Len(t, w.brokers.arrived, 40)
	})
}

func TestExpiredReplayIsNotTakenForAnotherStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, _ := w.process(0)
		p.opts.Retention = time.Hour
		old, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		wait.Sleep(t.Context(), 2*time.Hour)
		delete(w.journal.replays, old.ID)
		w.brokers.addDeadLetters("a-dlq", 0, "a", 1)
		w.journal.read(w.brokers)
		_, err = p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)

		wait.Sleep(t.Context(), 2*time.Hour)
		p.journal = newFakeJournal(w.brokers).of(&fakeProcess{})
		_, err = p.Replay(t.Context(), Request{}, nil)
		require.ErrorContains(t, err, "another incident store")
		w.requireArrivedOnce(t)
	})
}

// slowEnd is a journal whose store takes 20 s to end a replay, as it may while many dead letters arrive.
type slowEnd struct{ Journal }

func (j slowEnd) End(ctx context.Context, id string, resumes int64, s ReplayState, why string) (Replay, error) {
	if !wait.Sleep(ctx, 20*time.Second) {
		return Replay{}, ctx.Err()
	}
	return j.Journal.End(ctx, id, resumes, s, why)
}

func TestReplayEndsAsDoneEvenIfIncidentStoreIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newReplayEnv().process(0)
		r.journal = slowEnd{r.journal}
		a, err := r.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, a.State)
	})
}

func TestReplayCheckpointSurvivesTextRoundTrip(t *testing.T) {
	m := Checkpoint{Partition: 3, Below: 42, Replay: "20260101-1200-abcde", TopicID: offset.TopicID{1, 2, 3}}
	read, err := ParseCheckpoint(3, 42, m.Text())
	require.NoError(t, err)
	require.Equal(t, m, read)
	m.Until, m.Intent = 50, `{"first":1}`
	read, err = ParseCheckpoint(3, 42, m.Text())
	require.NoError(t, err)
	require.Equal(t, m, read)
	const id = " topic=AQIDAAAAAAAAAAAAAAAAAA"
	for _, text := range []string{"", "x", "replay=a", "replay=a topic=b", "replay=a" + intentPrefix + "x {}" + id, "replay=a" + intentPrefix + "1" + id, "other=a topic=AQIDAAAAAAAAAAAAAAAAAA"} {
		_, err := ParseCheckpoint(0, 0, text)
		require.Error(t, err, text)
	}
}
