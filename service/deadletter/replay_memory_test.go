package deadletter

import (
	"bytes"
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestBatchDoesNotKeepTheFetchResponseOfItsRecords(t *testing.T) {
	p, _ := replayEnvOf().process(0)
	l := loader{replayJob: newReplayJob(p, Replay{}), log: Log{Topic: "a-dlq"}, next: &replayBatch{}}
	response := make([]byte, 0, 1<<20)
	fetched := weak.Make(&response[:1][0])
	rec := failureOf("k", 0, "dlq-name", "close", "dlq-reason", "UNKNOWN_TOPIC", "trace", "t")
	parts := []*[]byte{&rec.Key, &rec.Value}
	for i := range rec.Headers {
		parts = append(parts, &rec.Headers[i].Key, &rec.Headers[i].Value)
	}
	for _, part := range parts {
		response = append(response, *part...)
		*part = response[len(response)-len(*part):]
	}
	require.NoError(t, l.add(t.Context(), &rec))
	b := l.next

	runtime.GC()

	require.True(t, fetched.Value() == nil, "the response is still in memory")
	require.Equal(t, "k-0", string(b.records[0].Value))
}

// largeLetters returns an environment whose batches of three records are all large.
func largeLetters(partitions int32, each int) *replayEnv {
	b := newBrokers()
	key := bytes.Repeat([]byte("k"), 1<<20)
	for p := range partitions {
		b.addDeadLetters("a-dlq", p, "a", each)
		for i := range b.letters["a-dlq"][p] {
			rec := &b.letters["a-dlq"][p][i]
			rec.Key = key
		}
	}
	return &replayEnv{brokers: b, journal: newFakeJournal(b)}
}

// stalledProducer commits nothing until proceed is closed.
type stalledProducer struct {
	Producer
	proceed chan struct{}
}

func (p stalledProducer) Open(string) (Producer, error)                { return p, nil }
func (stalledProducer) KeptFor(context.Context) (time.Duration, error) { return 0, nil }

func (p stalledProducer) Send(ctx context.Context, records []delay.Outgoing, m Checkpoint) error {
	<-p.proceed
	return p.Producer.Send(ctx, records, m)
}

func TestReplayHoldsOneLargeBatchAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := largeLetters(maxLoaders, 6)
		p, _ := w.process(0)
		producer, err := p.cluster.Outlets.Open("a-dlq")
		require.NoError(t, err)
		proceed := make(chan struct{})
		p.cluster.Outlets = stalledProducer{producer, proceed}
		loaded := make(chan struct{}, maxLoaders*6)
		p.cluster.Partitioner = func(context.Context, string) (delay.Partitioner, error) {
			loaded <- struct{}{}
			return delay.Murmur2, nil
		}
		ended := make(chan error)
		go func() {
			_, err := p.Replay(t.Context(), Request{}, nil)
			ended <- err
		}()

		synctest.Wait()
		inMemory := len(loaded)
		close(proceed)

		require.NoError(t, <-ended)
		require.Equal(t, p.opts.Batch+maxLoaders-1, inMemory, "one batch, and a record for each other loader")
		w.requireArrivedOnce(t)
	})
}

func TestKilledReplayOfLargeBatchesSendsEachRecordOnce(t *testing.T) {
	for last, survived := 1, false; !survived && !t.Failed(); last++ {
		synctest.Test(t, func(t *testing.T) {
			w := largeLetters(maxLoaders+1, 4)
			killed, process := w.process(last)
			_, _ = killed.Replay(t.Context(), Request{}, nil)
			survived = !process.dead
			time.Sleep(31 * time.Second) //nolint:forbidigo // another process may take over then
			next, _ := w.process(0)

			require.NoError(t, resumeLast(t.Context(), t, w, next), "killed at step %d", last)

			w.requireArrivedOnce(t)
			require.Equal(t, map[State]int{Replayed: 16}, w.journal.states())
		})
	}
}
