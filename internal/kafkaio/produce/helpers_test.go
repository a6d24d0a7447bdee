package produce

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// ackLog is a sink that stores all acknowledgements.
type ackLog struct {
	mu    sync.Mutex
	acks  []kafkaio.Ack
	grown chan struct{} // capacity 1
}

func newAckLog() *ackLog { return &ackLog{grown: make(chan struct{}, 1)} }

func (a *ackLog) sink(acks []kafkaio.Ack) {
	a.mu.Lock()
	a.acks = append(a.acks, acks...)
	a.mu.Unlock()
	select {
	case a.grown <- struct{}{}:
	default:
	}
}

func (a *ackLog) all() []kafkaio.Ack {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.acks)
}

func (a *ackLog) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.acks = nil
}

// wait returns the acknowledgements as soon as there are n.
func (a *ackLog) wait(t testing.TB, n int) []kafkaio.Ack {
	t.Helper()
	timer := time.NewTimer(testkafka.Timeout)
	defer timer.Stop()
	for {
		if acks := a.all(); len(acks) >= n {
			return acks
		}
		select {
		case <-a.grown:
		case <-timer.C:
			require.FailNow(t, "too few acknowledgements", "%d of %d within %v", len(a.all()), n, testkafka.Timeout)
		}
	}
}

// classes counts the acknowledgements by class; 0 is success.
func classes(acks []kafkaio.Ack) map[kafkaio.Class]int {
	m := make(map[kafkaio.Class]int)
	for _, a := range acks {
		if a.Err == nil {
			m[0]++
		} else {
			m[a.Err.Class]++
		}
	}
	return m
}

// testProducer returns a producer that is closed when the test ends. Its timeouts are long, to suit busy machines.
// A test can shorten the retry timeout later with setPatience.
func testProducer(t testing.TB, e testkafka.Endpoint, change func(*Options)) (*Producer, *ackLog) {
	t.Helper()
	o := Options{Options: connection.Options{Brokers: e.Addrs()}, RequestTimeout: time.Minute, Patience: time.Minute}
	if change != nil {
		change(&o)
	}
	acks := newAckLog()
	p, err := New(o, acks.sink, zaptest.NewLogger(t), prometheus.NewRegistry())
	require.NoError(t, err)
	t.Cleanup(func() { _ = closeProducer(t, p, 5*time.Second) })
	return p, acks
}

// setPatience changes how long a running producer retries unwritten records.
func setPatience(p *Producer, d time.Duration) {
	p.loop.inbox.post(func(time.Time) { p.loop.opts.Patience = d })
}

func closeProducer(t testing.TB, p *Producer, within time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return p.Close(ctx)
}

// numberedTag is the tag of a numbered record.
type numberedTag struct {
	topic  string
	number int
}

// outgoing makes a record whose tag and value are its number.
func outgoing(topic, key string, i int) delay.Outgoing {
	return delay.Outgoing{Topic: topic, Key: []byte(key), Value: []byte(strconv.Itoa(i)), Tag: numberedTag{topic, i}}
}

// requireOnce checks that each of the records 0 to n-1 appears once, and that records with the same key are
// in order.
func requireOnce(t testing.TB, records []*kgo.Record, n int) {
	t.Helper()
	seen := make([]int, n)
	last := make(map[string]int)
	for _, r := range records {
		i, err := strconv.Atoi(string(r.Value))
		require.NoError(t, err)
		seen[i]++
		if before, ok := last[string(r.Key)]; ok && before >= i {
			require.FailNow(t, "out of order", "%d after %d with key %s", i, before, r.Key)
		}
		last[string(r.Key)] = i
	}
	for i, times := range seen {
		if times != 1 {
			require.FailNow(t, "not exactly once", "record %d is there %d times", i, times)
		}
	}
}

// requireTagsInOrder checks that each record was acknowledged once, and in order for each key.
func requireTagsInOrder(t testing.TB, acks []kafkaio.Ack, n, keys int) {
	t.Helper()
	require.Len(t, acks, n)
	last := make(map[int]int)
	for _, a := range acks {
		i := a.Tag.(numberedTag).number
		if before, ok := last[i%keys]; ok {
			require.Greater(t, i, before)
		}
		last[i%keys] = i
	}
}

// counter reads one of the producer's counters.
func counter(t testing.TB, c prometheus.Counter) int {
	t.Helper()
	m := new(dto.Metric)
	require.NoError(t, c.Write(m))
	return int(m.GetCounter().GetValue())
}

// produceNumbered produces the records numbered [from, to), with keys i%keys, in small calls.
func produceNumbered(p *Producer, topic string, from, to, keys int) {
	for i := from; i < to; {
		var records []delay.Outgoing
		for ; i < to && len(records) < 10; i++ {
			records = append(records, outgoing(topic, strconv.Itoa(i%keys), i))
		}
		p.Produce(topic, records)
	}
}
