package exactlyonce

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
)

// longTimeout is a transaction timeout that no test can wait for.
const longTimeout = 10 * time.Minute

// world is the test's setup: a source topic, a target topic with one partition, and a group.
type world struct {
	t             *testing.T
	broker        testkafka.Broker
	in, out, name string
}

func newWorld(t *testing.T, b testkafka.Broker, partitions int) *world {
	t.Helper()
	name := testkafka.UniqueName(t)
	w := &world{t: t, broker: b, in: name + "-in", out: name + "-out", name: name}
	b.CreateTopic(w.in, partitions, nil)
	b.CreateTopic(w.out, 1, nil)
	return w
}

func (w *world) id(suffix string) string { return w.name + "-forward-" + suffix }

// requireVisible checks what a read_committed consumer sees of a topic with one partition.
func (w *world) requireVisible(topic string, want ...string) {
	w.t.Helper()
	testkafka.Produce(w.t, w.broker, &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("last")})
	want = append(want, "last")
	var got []string
	for _, r := range testkafka.ReadAll(w.t, w.broker, topic, len(want), testkafka.Timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		got = append(got, string(r.Value))
	}
	require.Equal(w.t, want, got)
}

// leaveOpen begins a transaction with a record and an offset, as a process does before it is killed.
func (w *world) leaveOpen(id string) {
	w.t.Helper()
	ctx := w.t.Context()
	c := testkafka.Client(w.t, w.broker, kgo.TransactionalID(id), kgo.TransactionTimeout(longTimeout), kgo.MaxVersions(kversion.V3_5_0()))
	require.NoError(w.t, c.BeginTransaction())
	require.NoError(w.t, c.ProduceSync(ctx, &kgo.Record{Topic: w.out, Value: []byte("open")}).FirstErr())
	producer, epoch, err := c.ProducerID(ctx)
	require.NoError(w.t, err)
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: w.name}).RequestWith(ctx, c)
	require.NoError(w.t, err)
	require.Zero(w.t, added.ErrorCode)
	stored, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: w.name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: w.in, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 99, LeaderEpoch: -1}}}},
	}).RequestWith(ctx, c)
	require.NoError(w.t, err)
	require.Zero(w.t, stored.Topics[0].Partitions[0].ErrorCode)
}

type settings struct {
	recycle func([]delay.Outgoing)
	group   group.Options
	txn     produce.TransactorOptions
}

// member is a running group member. It handles the group's assignments and receives the producer's acknowledgements.
type member struct {
	*world
	producer *Producer
	group    *group.Group
	registry *prometheus.Registry
	stop     func()

	mu      sync.Mutex // guards the fields below
	session kafkaio.Session
	claims  map[int32]kafkaio.Claim
	assigns int
	acks    []kafkaio.Ack
}

func (w *world) start(change ...func(*settings)) *member {
	w.t.Helper()
	cluster := connection.Options{Brokers: w.broker.Addrs()}
	s := settings{
		group: group.Options{
			Options: cluster, ID: w.name, SessionTimeout: 3 * time.Minute, RebalanceTimeout: 3 * time.Minute, RebalanceDrain: time.Second,
			Match: func(topic string) bool { return topic == w.in },
		},
		// The timeouts are long, because other tests load the machine.
		txn: produce.TransactorOptions{Options: produce.Options{Options: cluster, Patience: 20 * time.Second}, ID: w.id(""), Timeout: longTimeout},
	}
	for _, c := range change {
		c(&s)
	}
	m := &member{world: w, registry: prometheus.NewRegistry()}
	log := zaptest.NewLogger(w.t, zaptest.Level(zap.DebugLevel))
	var err error
	m.producer, err = New(s.txn, m.sink, s.recycle, log, m.registry)
	require.NoError(w.t, err)
	s.group.ExactlyOnce = m.producer
	m.group, err = group.New(s.group, m, log, m.registry)
	require.NoError(w.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = m.group.Run(ctx) })
	m.stop = func() {
		cancel()
		running.Wait()
		m.producer.Close()
	}
	w.t.Cleanup(m.stop)
	return m
}

// join starts a member and waits for its first assignment.
func (w *world) join(change ...func(*settings)) *member {
	w.t.Helper()
	m := w.start(change...)
	m.awaitAssign(1)
	return m
}

func (m *member) Quiesce(context.Context) {}

func (m *member) Release(context.Context) {}

func (m *member) Assign(s kafkaio.Session, claims []kafkaio.Claim) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session, m.claims = s, make(map[int32]kafkaio.Claim)
	for _, c := range claims {
		m.claims[c.Partition] = c
	}
	m.assigns++
}

func (m *member) sink(acks []kafkaio.Ack) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.acks = append(m.acks, acks...)
}

func (m *member) state() (kafkaio.Session, map[int32]kafkaio.Claim, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.session, m.claims, m.assigns
}

func (m *member) awaitAssign(n int) map[int32]kafkaio.Claim {
	m.t.Helper()
	m.eventually(func() bool { _, _, k := m.state(); return k >= n })
	_, claims, _ := m.state()
	return claims
}

func (w *world) eventually(holds func() bool) {
	w.t.Helper()
	require.Eventually(w.t, holds, testkafka.Timeout, 5*time.Millisecond)
}

// outcomes returns the acknowledgements of the given records, in the order of their arrival.
func (m *member) outcomes(records []delay.Outgoing) (acks []kafkaio.Ack) {
	m.mu.Lock()
	defer m.mu.Unlock()
	own := make(map[any]bool)
	for _, r := range records {
		own[r.Tag] = true
	}
	for _, a := range m.acks {
		if own[a.Tag] {
			acks = append(acks, a)
		}
	}
	return acks
}

type result struct {
	err  error
	acks []kafkaio.Ack // acknowledgements that arrived before the transaction's result
}

// classes returns the error class of each acknowledgement, or 0 for a success.
func classes(acks []kafkaio.Ack) (all []kafkaio.Class) {
	for _, a := range acks {
		if a.Err == nil {
			all = append(all, 0)
		} else {
			all = append(all, a.Err.Class)
		}
	}
	return all
}

// call starts a transaction for a partition of the source and returns a function that waits for it.
func (m *member) call(c kafkaio.Commit, records ...delay.Outgoing) func() result {
	s, claims, _ := m.state()
	done := make(chan result, 1)
	c.Topic, c.TopicID = m.in, claims[c.Partition].TopicID
	c.Done = func(err error) { done <- result{err, m.outcomes(records)} }
	s.(kafkaio.Transactor).Transact(c, records)
	return func() (r result) {
		m.t.Helper()
		testkafka.RequireReturns(m.t, func() { r = <-done })
		return r
	}
}

func (m *member) mustCommit(offset int64, records ...delay.Outgoing) {
	m.t.Helper()
	require.NoError(m.t, m.call(kafkaio.Commit{Offset: offset}, records...)().err)
}

func (m *member) probe(records ...delay.Outgoing) []kafkaio.Ack {
	m.t.Helper()
	m.producer.Produce(records[0].Topic, records)
	m.eventually(func() bool { return len(m.outcomes(records)) == len(records) })
	return m.outcomes(records)
}

// metric sums the series of a counter or gauge whose labels contain the text.
func (m *member) metric(name, label string) (sum float64) {
	m.t.Helper()
	families, err := m.registry.Gather()
	require.NoError(m.t, err)
	for _, f := range families {
		for _, series := range f.GetMetric() {
			if f.GetName() == "delay_scheduler_"+name && strings.Contains(series.String(), label) {
				sum += series.GetCounter().GetValue() + series.GetGauge().GetValue()
			}
		}
	}
	return sum
}

func record(topic, value string) delay.Outgoing {
	return delay.Outgoing{Topic: topic, Key: []byte("k"), Value: []byte(value), Tag: &value}
}
