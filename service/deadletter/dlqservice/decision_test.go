package dlqservice

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// sharedStore is a store with the dead letters a, b and c, which several simulated processes use.
type sharedStore struct {
	t            *testing.T
	broker       testkafka.Broker
	config       *config.Config
	file, origin string
}

func newSharedStore(t *testing.T) *sharedStore {
	return newSharedStoreOn(t, testkafka.Fake(t), "orders")
}

func newSharedStoreOn(t *testing.T, b testkafka.Broker, origin string) *sharedStore {
	return newSharedStoreAt(t, b, origin, filepath.Join(t.TempDir(), storeFile))
}

// newSharedStoreAt takes the path of an SQLite file, or a PostgreSQL URL.
func newSharedStoreAt(t *testing.T, b testkafka.Broker, origin, file string) *sharedStore {
	x := &sharedStore{t: t, broker: b, config: settings(t, b.Addrs()...), file: file, origin: origin}
	b.CreateTopic(origin, 1, nil)
	b.CreateTopic(origin+"-dlq", 1, nil)
	s := x.open(0)
	letters(t, b, s, origin+"-dlq", origin, "a", "b", "c")
	require.NoError(t, s.Close())
	return x
}

func (x *sharedStore) open(ahead time.Duration) *store.Store {
	s, err := store.Open(x.t.Context(), store.Options{URL: x.file, Now: func() time.Time { return time.Now().Add(ahead) }}, zap.NewNop())
	require.NoError(x.t, err)
	return s
}

// process simulates another process on the same store, whose clock is ahead by the given duration. If wrap is not nil,
// it wraps the process's replay producers.
func (x *sharedStore) process(ahead time.Duration, wrap func(deadletter.Producers) deadletter.Producers) deadletter.Operations {
	s := x.open(ahead)
	cluster, err := replayCluster(x.config, setup.ReplayGroup(x.config), zap.NewNop())
	require.NoError(x.t, err)
	if cluster.Chart = nil; wrap != nil { // Turn off the topic lookup: the test's dead letters are stored under another cluster id.
		cluster.Outlets = wrap(cluster.Outlets)
	}
	d := deadletter.NewOperations(deadletter.Options{}, s, cluster, zap.NewNop())
	x.t.Cleanup(func() { require.NoError(x.t, d.Close()) })
	return d
}

// background runs a replay in a goroutine, and returns functions that wait for it and stop it.
func (x *sharedStore) background(run func(context.Context) (deadletter.Replay, error)) (wait func() error, stop func()) {
	ctx, stop := context.WithCancel(x.t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := run(ctx)
		ended <- err
	}()
	wait = sync.OnceValue(func() error { return <-ended })
	x.t.Cleanup(func() { _ = wait() })
	return wait, stop
}

// slowReplay returns a function that runs a replay at one record an hour, starting at once.
func slowReplay(d deadletter.Operations) func(context.Context) (deadletter.Replay, error) {
	return func(ctx context.Context) (deadletter.Replay, error) {
		return d.Replay(ctx, deadletter.Request{Rate: 1.0 / 3600}, nil)
	}
}

func (x *sharedStore) awaitSent(d deadletter.Operations, n int64) (id string) {
	require.Eventually(x.t, func() bool {
		all, err := d.Replays(x.t.Context(), 1)
		if err != nil || len(all) == 0 {
			return false
		}
		id = all[0].ID
		return all[0].Sent == n
	}, timeout, time.Millisecond)
	return id
}

func (x *sharedStore) resume(d deadletter.Operations, id string) deadletter.Replay {
	ctx, cancel := context.WithTimeout(x.t.Context(), timeout)
	defer cancel()
	done, err := d.Resume(ctx, id, false, nil)
	require.NoError(x.t, err)
	return done
}

func (x *sharedStore) discard(d deadletter.Operations, offsets ...int64) (int64, error) {
	c := deadletter.Change{Action: deadletter.Discard}
	for _, at := range offsets {
		c.Filter.Positions = append(c.Filter.Positions, delay.Position{Topic: x.origin + "-dlq", Offset: at})
	}
	changed, err := d.Change(x.t.Context(), c)
	return changed.Incidents, err
}

// requireSent checks that exactly the given values were replayed. It appends a marker to the target topic and reads up to it.
func (x *sharedStore) requireSent(want ...string) {
	x.t.Helper()
	testkafka.Produce(x.t, x.broker, &kgo.Record{Topic: x.origin, Value: []byte("end")})
	var got []string
	for _, r := range testkafka.ReadOn(x.t, x.broker, x.origin, len(want)+1, timeout, 50*time.Millisecond, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		got = append(got, string(r.Value))
	}
	require.Equal(x.t, append(want, "end"), got)
}

func TestDiscardIsRefusedUntilReplayStops(t *testing.T) {
	x := newSharedStore(t)
	first, second := x.process(0, nil), x.process(0, nil)
	wait, stop := x.background(slowReplay(first))
	id := x.awaitSent(second, 1)

	_, err := x.discard(second)
	require.ErrorIs(t, err, deadletter.ErrRunning)
	require.ErrorContains(t, err, id)

	stop()
	require.NoError(t, wait())
	n, err := x.discard(second, 1)
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	done := x.resume(first, id)
	require.Equal(t, []int64{2, 1, 0}, []int64{done.Sent, done.Skipped, done.Left})
	x.requireSent("a", "c")
}

// A store may hold a discarded dead letter that still waits in a stopped replay.
func TestResumedReplaySkipsDeadLettersDiscardedByEarlierRelease(t *testing.T) {
	x := newSharedStore(t)
	d := x.process(0, nil)
	wait, stop := x.background(slowReplay(d))
	id := x.awaitSent(d, 1)
	stop()
	require.NoError(t, wait())
	db, err := sql.Open("sqlite", x.file)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "update incident set state = 3 where off = 1")
	require.NoError(t, errors.Join(err, db.Close()))

	done := x.resume(d, id)
	require.Equal(t, []int64{2, 1, 0}, []int64{done.Sent, done.Skipped, done.Left})
	x.requireSent("a", "c")
}

// hookedOutlets wraps a replay's producers with two hooks: one runs before a producer is opened, the other after each transaction.
type hookedOutlets struct {
	deadletter.Producers
	beforeOpen func()
	afterSend  func(error) error
}

func (h hookedOutlets) wrap(o deadletter.Producers) deadletter.Producers {
	h.Producers = o
	return h
}

func (h hookedOutlets) Open(topic string) (deadletter.Producer, error) {
	if h.beforeOpen != nil {
		h.beforeOpen()
	}
	o, err := h.Producers.Open(topic)
	if h.afterSend != nil {
		o = hookedOutlet{o, h.afterSend}
	}
	return o, err
}

type hookedOutlet struct {
	deadletter.Producer
	afterSend func(error) error
}

func (h hookedOutlet) Send(ctx context.Context, records []delay.Outgoing, m deadletter.Checkpoint) error {
	return h.afterSend(h.Producer.Send(ctx, records, m))
}

func TestDiscardSkipsRecordsSentByCrashedReplay(t *testing.T) {
	x := newSharedStore(t)
	// Simulate a crash: the process records neither its transaction nor the replay's end.
	crashing := x.process(0, hookedOutlets{afterSend: func(error) error { return deadletter.ErrReplaced }}.wrap)
	crashed, err := slowReplay(crashing)(t.Context())
	require.ErrorIs(t, err, deadletter.ErrReplaced)

	_, err = x.discard(x.process(0, nil))
	require.ErrorIs(t, err, deadletter.ErrRunning, "it may be alive")

	later := x.process(time.Hour, nil)
	n, err := x.discard(later)
	require.NoError(t, err)
	require.EqualValues(t, 2, n, "the first was sent")
	done := x.resume(later, crashed.ID)
	require.Equal(t, []int64{1, 2, 0}, []int64{done.Sent, done.Skipped, done.Left})
	x.requireSent("a")
}

// A process that was suspended must not mark a replay as ended after another process has resumed it. Otherwise an
// operator could discard records that are still being replayed.
func TestProcessCannotEndReplayThatAnotherHasResumed(t *testing.T) {
	x := newSharedStore(t)
	suspended, second := x.process(0, nil), x.process(time.Hour, nil)
	wait, stop := x.background(slowReplay(suspended))
	id := x.awaitSent(second, 1)
	x.background(func(ctx context.Context) (deadletter.Replay, error) { return second.Resume(ctx, id, false, nil) })
	x.awaitSent(second, 2)

	stop()

	require.ErrorIs(t, wait(), deadletter.ErrReplaced)
	_, err := x.discard(x.process(0, nil))
	require.ErrorIs(t, err, deadletter.ErrRunning)
}

// A process that was suspended must not continue a replay that another has stopped.
func TestWokenProcessSendsNothingIfAnotherStoppedItsReplay(t *testing.T) {
	x := newSharedStore(t)
	second := x.process(time.Hour, nil)
	suspended := x.process(0, hookedOutlets{beforeOpen: func() {
		n, err := x.discard(second, 0)
		require.NoError(t, err)
		require.EqualValues(t, 1, n)
	}}.wrap)

	_, err := suspended.Replay(t.Context(), deadletter.Request{}, nil)

	require.ErrorIs(t, err, deadletter.ErrReplaced)
	x.requireSent()
}
