package dlqservice

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// replayRig is a target, its dead-letter topic and a store, which outlive the simulated processes of a test.
type replayRig struct {
	t           *testing.T
	broker      testkafka.Broker
	config      *config.Config
	target, dlq string
	file        string
	options     deadletter.ReplayerOptions
	ahead       time.Duration // of the last process's clock
}

// newReplayRig creates the dead-letter topic, but not the target.
func newReplayRig(t *testing.T, b testkafka.Broker, partitions int) *replayRig {
	target := testkafka.UniqueName(t)
	x := &replayRig{t: t, broker: b, config: settings(t, b.Addrs()...), target: target, dlq: target + "-dlq", file: filepath.Join(t.TempDir(), storeFile)}
	b.CreateTopic(x.dlq, partitions, nil)
	return x
}

// letter returns a dead letter of the target's record at an offset.
func (x *replayRig) letter(partition int32, key string, offset int) *kgo.Record {
	return &kgo.Record{Topic: x.dlq, Partition: partition, Key: []byte(key), Value: []byte(strconv.Itoa(offset)), Headers: []kgo.RecordHeader{
		{Key: "original-topic", Value: []byte(x.target)},
		{Key: "original-partition", Value: []byte("0")},
		{Key: "original-offset", Value: []byte(strconv.Itoa(offset))},
		{Key: "dlq-reason", Value: []byte("NON_RETRYABLE")},
	}}
}

// numbered returns n dead letters of partition 0, each with its own key.
func (x *replayRig) numbered(n int) (letters []*kgo.Record) {
	for i := range n {
		letters = append(letters, x.letter(0, strconv.Itoa(i), i))
	}
	return letters
}

// ingest writes the dead letters to Kafka and to the store.
func (x *replayRig) ingest(letters ...*kgo.Record) {
	testkafka.ProduceTo(x.t, x.broker, letters...)
	id := topicID(x.t, x.broker, x.dlq)
	s := x.open()
	defer s.Close()
	pages := map[int32]deadletter.Page{}
	for _, r := range letters {
		rec := delay.Record{Topic: x.dlq, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
		}
		log := deadletter.Log{Cluster: "c", TopicID: id, Topic: x.dlq, Partition: r.Partition}
		pages[r.Partition] = deadletter.Page{Log: log, From: -1, Next: r.Offset + 1, Incidents: append(pages[r.Partition].Incidents, deadletter.NewIncident(log, &rec))}
	}
	for _, p := range pages {
		_, err := s.Add(x.t.Context(), []deadletter.Page{p})
		require.NoError(x.t, err)
	}
}

func (x *replayRig) open() *store.Store {
	ahead := x.ahead
	s, err := store.Open(x.t.Context(), store.Options{URL: x.file, Now: func() time.Time { return time.Now().Add(ahead) }}, zap.NewNop())
	require.NoError(x.t, err)
	return s
}

// fate decides what happens to a simulated process. Its steps are the starts and ends of its producers' calls, and its produce requests.
type fate struct {
	killAt  int64                                         // the step at which it dies; 0: never
	killIn  int64                                         // the produce request that is in flight when it dies; 0: none
	request func(n int64)                                 // may be nil; called before each produce request
	send    func([]delay.Outgoing, deadletter.Checkpoint) // may be nil; called before each Send

	steps, requests atomic.Int64
	dead            atomic.Bool
}

// step returns ErrReplaced once the process is dead, after which a replay records nothing more.
func (f *fate) step() error {
	if f.steps.Add(1) == f.killAt {
		f.dead.Store(true)
	}
	if f.dead.Load() {
		return deadletter.ErrReplaced
	}
	return nil
}

func (x *replayRig) cluster(group string, f *fate) deadletter.Cluster {
	cluster, err := replayCluster(x.config, group, zap.NewNop())
	require.NoError(x.t, err)
	producers := cluster.Outlets.(replayProducers)
	producers.leaseTerm = 250 * time.Millisecond
	producers.options.Patience = 200 * time.Millisecond
	producers.options.MaxBatchRecords = 2
	cluster.Outlets = mortalProducers{producers, f}
	cluster.Chart = nil // The store has the dead letters under another cluster id.
	cluster.Controls = nil
	return cluster
}

// process starts a process so much later than the last one that it may take over.
func (x *replayRig) process(f *fate) deadletter.Operations {
	x.ahead += time.Minute
	d := deadletter.NewOperations(deadletter.Options{ReplayerOptions: x.options}, x.open(), x.cluster(setup.ReplayGroup(x.config), f), zap.NewNop())
	x.t.Cleanup(func() { _ = d.Close() })
	return d
}

// scan starts a process without the store.
func (x *replayRig) scan(f *fate) deadletter.Operations {
	scanner := startScanner(x.t, x.broker, deadletter.ScanOptions{Topics: []string{x.dlq}})
	d := deadletter.NewScanOperations(deadletter.Options{ReplayerOptions: x.options}, scanner, x.cluster(setup.ReplayGroup(x.config)+".scan", f), zap.NewNop())
	x.t.Cleanup(func() { _ = d.Close() })
	return d
}

type mortalProducers struct {
	replayProducers
	*fate
}

func (m mortalProducers) Open(topic string) (deadletter.Producer, error) {
	p, err := m.replayProducers.Open(topic)
	return mortalProducer{p.(*replayProducer), m.fate}, err
}

type mortalProducer struct {
	*replayProducer
	*fate
}

func (m mortalProducer) between(call func() error) error {
	if err := m.step(); err != nil {
		return err
	}
	err := call()
	if dead := m.step(); dead != nil {
		return dead
	}
	return err
}

func (m mortalProducer) Own(ctx context.Context) (checkpoints []deadletter.Checkpoint, err error) {
	err = m.between(func() error {
		checkpoints, err = m.replayProducer.Own(ctx)
		return err
	})
	return checkpoints, err
}

func (m mortalProducer) EndIntent(ctx context.Context, c deadletter.Checkpoint) error {
	return m.between(func() error { return m.replayProducer.EndIntent(ctx, c) })
}

func (m mortalProducer) Send(ctx context.Context, records []delay.Outgoing, c deadletter.Checkpoint) (err error) {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	m.closeWriter()
	m.writer, err = produce.NewBatchWriter(m.options, func() error {
		n := m.requests.Add(1)
		if m.request != nil {
			m.request(n)
		}
		if m.dead.Load() {
			return deadletter.ErrReplaced
		}
		if n == m.killIn || m.step() != nil {
			m.dead.Store(true)
			kill() // This request still goes out.
		}
		return m.lease.permit()
	}, zap.NewNop())
	if err != nil {
		return err
	}
	if m.send != nil {
		m.send(records, c)
	}
	return m.between(func() error { return m.replayProducer.Send(ctx, records, c) })
}

// killed runs a replay that dies with its second produce request in flight.
func (x *replayRig) killed(r deadletter.Request) (id string) {
	a, err := x.process(&fate{killIn: 2}).Replay(x.t.Context(), r, nil)
	require.ErrorIs(x.t, err, deadletter.ErrReplaced)
	return a.ID
}

// arrived returns the target's offsets as a read_uncommitted consumer sees them, with any transaction markers.
func (x *replayRig) arrived() []*kgo.Record {
	admin := testkafka.Admin(x.t, x.broker)
	var n int64
	require.Eventually(x.t, func() bool {
		starts, err := admin.ListStartOffsets(x.t.Context(), x.target)
		if err != nil || starts.Error() != nil {
			return false
		}
		ends, err := admin.ListEndOffsets(x.t.Context(), x.target)
		n = 0
		for p, end := range ends[x.target] {
			n += end.Offset - starts[x.target][p].Offset
		}
		return err == nil && ends.Error() == nil
	}, timeout, 10*time.Millisecond)
	if n == 0 {
		return nil
	}
	all := testkafka.ReadAll(x.t, x.broker, x.target, int(n), timeout, kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.KeepControlRecords())
	require.GreaterOrEqual(x.t, len(all), int(n))
	return all
}

// requireOnce checks that the target has the values from 0 to n-1, each once, and nothing else.
func (x *replayRig) requireOnce(n int) {
	x.t.Helper()
	var want, got []string
	for i := range n {
		want = append(want, strconv.Itoa(i))
	}
	for _, r := range x.arrived() {
		got = append(got, string(r.Value))
	}
	require.ElementsMatch(x.t, want, got)
}

func headerOf(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

func placeOf(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }
