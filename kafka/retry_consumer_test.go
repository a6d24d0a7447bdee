package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

// service is a running RetryConsumer that records its handler's calls.
type service struct {
	t        testing.TB
	consumer *RetryConsumer
	cancel   context.CancelFunc
	done     chan struct{}
	err      error // valid once the channel done is closed

	mu    sync.Mutex // guards what follows
	calls map[string][]time.Time
}

// startService runs a consumer that is stopped with the test.
func startService(t testing.TB, o RetryConsumerOptions, h retry.Handler) *service {
	t.Helper()
	s := &service{t: t, calls: map[string][]time.Time{}, done: make(chan struct{})}
	c, err := NewRetryConsumer(o, func(ctx context.Context, rec *delay.Record) error {
		s.mu.Lock()
		s.calls[string(rec.Value)] = append(s.calls[string(rec.Value)], time.Now())
		s.mu.Unlock()
		return h(ctx, rec)
	}, zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel)), nil)
	require.NoError(t, err)
	s.consumer = c
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	go func() {
		defer close(s.done)
		s.err = c.Run(ctx)
	}()
	t.Cleanup(s.stop)
	return s
}

func (s *service) stop() {
	s.cancel()
	<-s.done
	require.NoError(s.t, s.err)
}

// called returns how often the handler got a record with this value.
func (s *service) called(value string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.calls[value])
}

// values returns how many distinct values the handler got.
func (s *service) values() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.calls)
}

// shortSession is the session timeout for tests that disconnect a consumer until it must stop handling records.
const shortSession = 6 * time.Second

// serviceOptions returns options with a unique group id, which is short because it becomes part of topic names. The session
// timeout is long, so that a pause of the test machine does not cause a rebalance and duplicates.
func serviceOptions(t testing.TB, b testkafka.Endpoint, topic string) RetryConsumerOptions {
	t.Helper()
	unique := testkafka.UniqueName(t)
	return RetryConsumerOptions{
		Options:         Options{Brokers: b.Addrs(), MetadataRefresh: 400 * time.Millisecond},
		ConsumerOptions: retry.ConsumerOptions{Group: "billing-" + unique[len(unique)-8:], Topics: []string{topic}, QuickPause: 10 * time.Millisecond},
		SessionTimeout:  30 * time.Second, RebalanceDrain: 2 * time.Second,
	}
}

func values(topic string, from, to int) []*kgo.Record {
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "k%d", i%50), Value: fmt.Appendf(nil, "v%d", i)})
	}
	return records
}

func headerOf(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

func TestRetryConsumerRetriesFailures(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		b.CreateTopic(topic+"-retry", 1, nil)
		b.CreateTopic(topic+"-dlq", 1, nil)
		o := serviceOptions(t, b, topic)
		s := startService(t, o, func(_ context.Context, rec *delay.Record) error {
			switch string(rec.Value) {
			case "flaky":
				return errors.New("the provider is down")
			case "poisoned":
				return retry.Permanent(errors.New("no such account"))
			}
			return nil
		})
		testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: []byte("ok")}, &kgo.Record{Topic: topic, Value: []byte("flaky")}, &kgo.Record{Topic: topic, Value: []byte("poisoned")})
		again := testkafka.ReadAll(t, b, topic+"-retry", 1, testkafka.Timeout)
		require.Len(t, again, 1)
		require.Equal(t, o.Group, headerOf(again[0], "target-group"))
		require.Equal(t, 2, s.called("flaky"))
		dead := testkafka.ReadAll(t, b, topic+"-dlq", 1, testkafka.Timeout)
		require.Len(t, dead, 1)
		require.Equal(t, "NON_RETRYABLE", headerOf(dead[0], "dlq-reason"))
		require.Eventually(t, func() bool { return testkafka.Committed(t, b, o.Group, topic)[0].Offset == 3 }, testkafka.Timeout, 50*time.Millisecond)

		redelivery := delay.RedeliveryTopic(topic, o.Group)
		require.Eventually(t, func() bool { return len(s.consumer.Missing()) == 1 }, testkafka.Timeout, 20*time.Millisecond)
		require.Equal(t, []string{redelivery}, s.consumer.Missing())
		b.CreateTopic(redelivery, 1, nil)
		testkafka.Produce(t, b, &kgo.Record{Topic: redelivery, Value: []byte("back")})
		require.Eventually(t, func() bool { return s.called("back") == 1 && s.consumer.Missing() == nil && s.consumer.Ready() == nil }, testkafka.Timeout, 20*time.Millisecond)
	})
}

func TestExactlyOnceConsumerWritesEachFailedRecordOnce(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		b.CreateTopic(topic+"-retry", 1, nil)
		o := serviceOptions(t, b, topic)
		o.ExactlyOnce, o.QuickAttempts = true, 1
		s := startService(t, o, func(_ context.Context, rec *delay.Record) error {
			if rec.Value[len(rec.Value)-1] == '7' {
				return errors.New("the provider is down")
			}
			if string(rec.Value) == "v5" {
				return retry.Permanent(errors.New("no such account")) // The dead-letter topic is created later.
			}
			return nil
		})
		testkafka.Produce(t, b, values(topic, 0, 200)...)
		require.Len(t, testkafka.ReadAll(t, b, topic+"-retry", 20, testkafka.Timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 20)
		b.CreateTopic(topic+"-dlq", 1, nil)
		require.Len(t, testkafka.ReadAll(t, b, topic+"-dlq", 1, testkafka.Timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)
		require.Eventually(t, func() bool { return s.values() == 200 }, testkafka.Timeout, 10*time.Millisecond)
		s.stop()
		// The last transaction's offsets may become visible after its records, because each partition gets its own commit marker.
		require.Eventually(t, func() bool {
			committed := testkafka.Committed(t, b, o.Group, topic)
			return committed[0].Offset+committed[1].Offset == 200
		}, testkafka.Timeout, 20*time.Millisecond, "the commits should cover all 200 records")
	})
}

func TestRetryConsumerStartsAtLatest(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, b, values(topic, 0, 10)...)
		o := serviceOptions(t, b, topic)
		o.StartAtEnd = true
		s := startService(t, o, func(context.Context, *delay.Record) error { return nil })
		require.Eventually(t, func() bool { return testkafka.Committed(t, b, o.Group, topic)[0].Offset == 10 }, testkafka.Timeout, 20*time.Millisecond)
		testkafka.Produce(t, b, values(topic, 10, 12)...)
		require.Eventually(t, func() bool { return s.called("v11") == 1 }, testkafka.Timeout, 10*time.Millisecond)
		require.Equal(t, 2, s.values())
	})
}

func TestRetryConsumersLoseNothingInRebalances(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 4, nil)
		o := serviceOptions(t, b, topic)
		o.Workers = 4
		slow := func(context.Context, *delay.Record) error {
			<-time.After(time.Millisecond)
			return nil
		}
		first := startService(t, o, slow)
		testkafka.Produce(t, b, values(topic, 0, 500)...)
		require.Eventually(t, func() bool { return first.values() > 100 }, testkafka.Timeout, time.Millisecond)
		second := startService(t, o, slow)
		require.Eventually(t, func() bool { return second.consumer.Ready() == nil }, testkafka.Timeout, time.Millisecond)
		testkafka.Produce(t, b, values(topic, 500, 1000)...)
		require.Eventually(t, func() bool { return second.values() > 0 }, testkafka.Timeout, time.Millisecond)
		first.stop()
		testkafka.Produce(t, b, values(topic, 1000, 1500)...)
		total := func() int {
			n := 0
			for i := range 1500 {
				if v := fmt.Sprintf("v%d", i); first.called(v)+second.called(v) > 0 {
					n++
				}
			}
			return n
		}
		require.Eventually(t, func() bool { return total() == 1500 }, testkafka.Timeout, 20*time.Millisecond)
	})
}

// A consumer that is cut off from the brokers still has fetched records in memory. It must stop passing them to the handler
// once its partitions may have been reassigned.
func TestDisconnectedConsumerStopsCallingHandler(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, b, values(topic, 0, 1000)...)
		o := serviceOptions(t, b, topic)
		network := &testkafka.FrozenDialer{}
		cut := o
		cut.Dialer, cut.SessionTimeout = network, shortSession
		slow := func(context.Context, *delay.Record) error {
			<-time.After(20 * time.Millisecond)
			return nil
		}
		first := startService(t, cut, slow)
		require.Eventually(t, func() bool { return first.values() > 50 }, testkafka.Timeout, 10*time.Millisecond)
		network.Freeze()
		second := startService(t, o, slow)
		require.Eventually(t, func() bool { return second.values() > 50 }, testkafka.Timeout, 10*time.Millisecond)
		defer network.Thaw()
		began := time.Now()
		second.mu.Lock()
		for _, calls := range second.calls {
			if calls[0].Before(began) {
				began = calls[0]
			}
		}
		second.mu.Unlock()
		first.mu.Lock()
		defer first.mu.Unlock()
		for value, calls := range first.calls {
			require.True(t, calls[len(calls)-1].Before(began), "%s was begun by the one that was cut off after its successor had begun", value)
		}
	})
}

func TestStopDuringRebalanceWaitsForHandlers(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		testkafka.Produce(t, b, values(topic, 0, 2)...)
		o := serviceOptions(t, b, topic)
		o.RebalanceDrain = 500 * time.Millisecond
		var ended atomic.Value
		slow := func(ctx context.Context, rec *delay.Record) error {
			if string(rec.Value) != "v0" {
				return nil
			}
			select {
			case <-time.After(4 * time.Second):
				ended.Store("done")
			case <-ctx.Done():
				ended.Store("cut short")
			}
			return ctx.Err()
		}
		first := startService(t, o, slow)
		require.Eventually(t, func() bool { return first.called("v0") == 1 }, testkafka.Timeout, time.Millisecond)
		first.cancel()
		second := startService(t, o, slow)
		<-first.done
		require.Equal(t, "done", ended.Load())
		require.Eventually(t, func() bool { return second.called("v1") == 1 }, testkafka.Timeout, time.Millisecond)
		require.Zero(t, second.called("v0"))
	})
}

func TestRetryConsumerPreservesPayloads(t *testing.T) {
	t.Parallel()
	for _, exactlyOnce := range []bool{false, true} {
		t.Run(fmt.Sprint("exactly once ", exactlyOnce), func(t *testing.T) {
			t.Parallel()
			c := testkafka.Fake(t, kfake.SeedTopics(1, "orders"))
			value := bytes.Repeat([]byte("line "), 10_000)
			outputs := []string{"orders-retry", "orders-dlq"}
			for _, topic := range outputs {
				c.CreateTopic(topic, 1, map[string]string{"max.message.bytes": "5000"})
				c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: topic, Err: kerr.PolicyViolation, Count: 3})
				testkafka.Produce(t, c, &kgo.Record{Topic: "orders", Key: []byte(topic), Value: value})
			}
			o := serviceOptions(t, c, "orders")
			o.ExactlyOnce = exactlyOnce
			startService(t, o, func(_ context.Context, rec *delay.Record) error {
				if string(rec.Key) == "orders-dlq" {
					return retry.Permanent(errors.New("no such account"))
				}
				return errors.New("the provider is down")
			})
			for _, topic := range []string{"orders-dlq", "orders-retry"} {
				got := testkafka.ReadAll(t, c, topic, 1, testkafka.Timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				require.NotEmpty(t, got)
				require.Empty(t, headerOf(got[0], "dlq-pointer"))
				require.Equal(t, topic, string(got[0].Key))
				require.Equal(t, value, got[0].Value)
			}
		})
	}
}
