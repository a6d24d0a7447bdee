package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// errKilled is returned by every call of a killed process. Those calls have no effect.
var errKilled = errors.New("this process is dead")

// fakeProcess is killed at a chosen step. A step is any externally visible action.
type fakeProcess struct {
	mu    sync.Mutex
	steps int
	last  int // the step at which the process is killed; 0: never
	dead  bool
}

// step counts one action, and returns errKilled if the process is dead.
func (m *fakeProcess) step() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dead {
		return errKilled
	}
	if m.steps++; m.steps == m.last {
		m.dead = true
		return errKilled
	}
	return nil
}

// brokers is a fake cluster with dead-letter topics and target topics.
type brokers struct {
	mu          sync.Mutex
	id          offset.TopicID
	letters     map[string]map[int32][]delay.Record
	starts      map[string]int64 // the log start offset of each topic
	missing     map[string]bool
	owners      map[string]int // the latest owner of each transactional id
	checkpoints map[string]map[int32]Checkpoint
	arrived     []delay.Outgoing
	refuse      func(delay.Outgoing) string
	// fail is called before each transaction, which fails with the error that it returns.
	fail func() error
	// silent is how many attempts to acquire a transactional id (Producer.Own) get no response.
	silent int
	// unanswered has the outcome of each transaction whose response is lost, by its number. The first is 1.
	unanswered   map[int]txnOutcome
	transactions int
}

type txnOutcome string

const (
	txnCommitted txnOutcome = "committed"
	txnAborted   txnOutcome = "aborted"
)

func newBrokers() *brokers {
	return &brokers{
		id: offset.TopicID{7}, letters: map[string]map[int32][]delay.Record{}, starts: map[string]int64{},
		missing: map[string]bool{}, owners: map[string]int{}, checkpoints: map[string]map[int32]Checkpoint{},
	}
}

// addDeadLetters writes dead letters of a business topic.
func (b *brokers) addDeadLetters(topic string, partition int32, born string, n int) {
	if b.letters[topic] == nil {
		b.letters[topic] = map[int32][]delay.Record{}
	}
	for range n {
		at := int64(len(b.letters[topic][partition]))
		b.letters[topic][partition] = append(b.letters[topic][partition], delay.Record{
			Topic: topic, Partition: partition, Offset: at, Timestamp: 1_700_000_000_000 + at,
			Key: []byte("k"), Value: []byte(fmt.Sprintf("%s/%d/%d", topic, partition, at)),
			Headers: []delay.Header{
				{Key: []byte(delay.HeaderOriginalTopic), Value: []byte(born)},
				{Key: []byte(delay.HeaderOriginalPartition), Value: []byte("0")},
				{Key: []byte(delay.HeaderOriginalOffset), Value: strconv.AppendInt(nil, at, 10)},
				{Key: []byte("business"), Value: []byte("stays")},
			},
		})
	}
}

// values returns the values of the records that were sent to a topic.
func (b *brokers) values(topic string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var values []string
	for _, r := range b.arrived {
		if r.Topic == topic {
			values = append(values, string(r.Value))
		}
	}
	slices.Sort(values)
	return values
}

// as returns one process's connection to the cluster.
func (b *brokers) as(m *fakeProcess) Cluster {
	way := &fakeCluster{b, m}
	return Cluster{Records: way, Topics: way, Outlets: way}
}

type fakeCluster struct {
	*brokers
	*fakeProcess
}

func (w *fakeCluster) Look(_ context.Context, names ...string) (map[string]TopicFacts, error) {
	w.brokers.mu.Lock()
	defer w.brokers.mu.Unlock()
	facts := map[string]TopicFacts{}
	for _, name := range names {
		facts[name] = TopicFacts{ID: w.id, Missing: w.missing[name]}
	}
	return facts, nil
}

// Recall returns the requested ranges in batches of three records.
func (w *fakeCluster) Recall(topic string, partition int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	w.brokers.mu.Lock()
	defer w.brokers.mu.Unlock()
	log, start := w.letters[topic][partition], w.starts[topic]
	var batches []kafkaio.Batch
	for _, r := range ranges {
		for from := r.From; from < r.Below; from += 3 {
			next := min(from+3, r.Below)
			b := kafkaio.Batch{From: from, Next: next, LogStart: start}
			for _, rec := range log {
				if rec.Offset >= max(from, start) && rec.Offset < next {
					b.Records = append(b.Records, rec)
				}
			}
			batches = append(batches, b)
		}
	}
	out := make(chan kafkaio.Batch, len(batches))
	for _, b := range batches {
		out <- b
	}
	close(out)
	return refetchStream{out}
}

type refetchStream struct{ batches chan kafkaio.Batch }

func (r refetchStream) Batches() <-chan kafkaio.Batch { return r.batches }
func (r refetchStream) Close()                        {}

func (w *fakeCluster) Open(topic string) (Producer, error) {
	return &fakeProducer{fakeCluster: w, topic: topic}, nil
}

func (w *fakeCluster) KeptFor(context.Context) (time.Duration, error) { return 0, nil }

// fakeProducer is a fake transactional producer. Its first call of Own acquires the transactional id. Package dlqservice tests intents.
type fakeProducer struct {
	*fakeCluster
	topic string
	turn  int
}

func (o *fakeProducer) Own(context.Context) ([]Checkpoint, error) {
	if err := o.step(); err != nil {
		return nil, err
	}
	o.brokers.mu.Lock()
	defer o.brokers.mu.Unlock()
	if o.silent > 0 {
		o.silent--
		return nil, errors.New("no broker answers")
	}
	if o.turn == 0 {
		o.owners[o.topic]++
		o.turn = o.owners[o.topic]
	}
	if o.owners[o.topic] != o.turn {
		return nil, ErrReplaced
	}
	var checkpoints []Checkpoint
	for _, m := range o.checkpoints[o.topic] {
		checkpoints = append(checkpoints, m)
	}
	return checkpoints, nil
}

// Send can kill the process either before or after the commit.
func (o *fakeProducer) Send(_ context.Context, records []delay.Outgoing, m Checkpoint) error {
	if err := o.step(); err != nil {
		return err
	}
	if err := o.commit(records, m); err != nil {
		return err
	}
	return o.step()
}

func (o *fakeProducer) commit(records []delay.Outgoing, m Checkpoint) error {
	o.brokers.mu.Lock()
	defer o.brokers.mu.Unlock()
	if o.owners[o.topic] != o.turn {
		return ErrReplaced
	}
	if o.fail != nil {
		if err := o.fail(); err != nil {
			return err
		}
	}
	o.transactions++
	if o.unanswered[o.transactions] == txnAborted {
		return ErrInDoubt
	}
	refused := RefusedError{Why: map[int]string{}}
	for i, r := range records {
		if o.refuse == nil {
			break
		}
		if why := o.refuse(r); why != "" {
			refused.Why[i] = why
		}
	}
	if len(refused.Why) > 0 {
		return &refused
	}
	o.arrived = append(o.arrived, records...)
	if o.checkpoints[o.topic] == nil {
		o.checkpoints[o.topic] = map[int32]Checkpoint{}
	}
	o.checkpoints[o.topic][m.Partition] = m
	if o.unanswered[o.transactions] == txnCommitted {
		return ErrInDoubt
	}
	return nil
}

func (o *fakeProducer) Fence(context.Context) error { return nil }

func (o *fakeProducer) EndIntent(context.Context, Checkpoint) error { return nil }

func (o *fakeProducer) Find(context.Context, Checkpoint) (map[int64]delay.Position, error) {
	return nil, errors.New("a transaction leaves no intent")
}

func (o *fakeProducer) Close(context.Context) error { return nil }
