package retry

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"delay-scheduler/delay"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestHandledRecordsAreCommitted(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "c")
		k.append("orders", 1, "d")
		s := k.start(options(), nil)
		s.join(0, 1)
		after(2 * time.Second)
		require.Equal(t, int64(3), k.committed("orders", 0))
		require.Equal(t, int64(1), k.committed("orders", 1))
		require.Len(t, s.called(), 4)
		k.append("orders", 0, "e")
		s.stop()
		require.Equal(t, int64(len(s.called())-1), k.committed("orders", 0), "what was handled before the stop is committed by it")
	})
}

func TestTemporaryHandlerErrorSendsRecordToRetryTopic(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "bad", "good")
		var times []time.Time
		s := k.start(options(), func(_ context.Context, rec *delay.Record) error {
			if string(rec.Key) == "bad" {
				times = append(times, time.Now())
				return errDown
			}
			return nil
		})
		s.join(0)
		after(3 * time.Second)
		require.Len(t, times, 2)
		require.Equal(t, 300*time.Millisecond, times[1].Sub(times[0]))
		sent := k.in("orders-retry")
		require.Len(t, sent, 1)
		require.Equal(t, "billing", header(sent[0].Headers, "target-group"))
		require.Equal(t, "1", header(sent[0].Headers, "retry-count"))
		require.Equal(t, errDown.Error(), header(sent[0].Headers, "last-error-msg"))
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestCommitWaitsForRetryTopicAck(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.slow = time.Minute
		k.append("orders", 0, "bad", "good")
		s := k.start(options(), failing("bad", errDown))
		s.join(0)
		after(50 * time.Second)
		require.Equal(t, int64(0), k.committed("orders", 0))
		require.Len(t, s.called(), 3, "the next record does not wait")
		after(20 * time.Second)
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestPermanentFailureGoesToDLQ(t *testing.T) {
	for name, tt := range map[string]struct {
		handler Handler
		rules   []Rule
		reason  string
		class   string
		message string
	}{
		"permanent":    {handler: failing("x", Permanent(errDown)), reason: "NON_RETRYABLE", class: "error", message: errDown.Error()},
		"undecodable":  {handler: JSON(func(context.Context, int, *delay.Record) error { return nil }), reason: "DESERIALIZE_FAILED", class: "json.SyntaxError", message: "decode the value as JSON"},
		"by a rule":    {handler: failing("x", errDown), rules: []Rule{When(errDown, KindPermanent)}, reason: "NON_RETRYABLE", class: "error", message: errDown.Error()},
		"panic":        {handler: func(context.Context, *delay.Record) error { panic("out of cheese") }, reason: "NON_RETRYABLE", class: "panic", message: "panic: out of cheese"},
		"goexit":       {handler: func(context.Context, *delay.Record) error { runtime.Goexit(); return nil }, reason: "NON_RETRYABLE", class: "exit", message: "runtime.Goexit"},
		"nil no error": {handler: func(context.Context, *delay.Record) error { var e *ownError; return e }, reason: "NON_RETRYABLE", class: "panic", message: "nil pointer"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "x")
				o := options()
				o.Rules = tt.rules
				s := k.start(o, tt.handler)
				s.join(0)
				after(2 * time.Second)
				dead := k.in("orders-dlq")
				require.Len(t, dead, 1)
				require.Len(t, s.called(), 1)
				require.Equal(t, tt.reason, header(dead[0].Headers, "dlq-reason"))
				require.Equal(t, tt.class, header(dead[0].Headers, "last-error-class"))
				require.Contains(t, header(dead[0].Headers, "last-error-msg"), tt.message)
				require.Equal(t, int64(1), k.committed("orders", 0))
				k.append("orders", 0, "x")
				after(2 * time.Second)
				require.Len(t, k.in("orders-dlq"), 2, "the consumer goes on")
				s.stop()
			})
		})
	}
}

// ownError's Error method panics on a nil pointer, because it reads a field.
type ownError struct{ text string }

func (e *ownError) Error() string { return e.text }

func TestPanicStackIsTrimmed(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "x")
		s := k.start(options(), func(context.Context, *delay.Record) error { panicHere(); return nil })
		s.join(0)
		after(time.Second)
		stack := header(k.in("orders-dlq")[0].Headers, "error-stack")
		first, _, _ := strings.Cut(stack, "\n")
		require.Contains(t, first, "panicHere")
		s.stop()
	})
}

func panicHere() { panic(errors.New("here")) }

func TestHandlerGetsRecordsOfAPartitionInOffsetOrder(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		var want []string
		for i := range 1000 {
			k.append("orders", 0, "k")
			want = append(want, "orders/0/"+itoa(i))
		}
		s := k.start(options(), nil)
		s.join(0)
		after(time.Second)
		require.Equal(t, want, s.called())
		s.stop()
	})
}

func TestWorkersKeepPerKeyOrder(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 20 {
			k.append("orders", 0, "a", "b", "c", "d", "")
		}
		var mu sync.Mutex
		last := map[string]int64{}
		busy, most := 0, 0
		o := options()
		o.Workers = 4
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			mu.Lock()
			busy++
			most = max(most, busy)
			if rec.Key != nil {
				require.Greater(t, rec.Offset+1, last[string(rec.Key)])
				last[string(rec.Key)] = rec.Offset + 1
			}
			mu.Unlock()
			<-time.After(100 * time.Millisecond)
			mu.Lock()
			busy--
			mu.Unlock()
			return nil
		})
		start := time.Now()
		s.join(0)
		for len(s.called()) < 100 {
			after(100 * time.Millisecond)
		}
		require.Equal(t, 4, most)
		require.Less(t, time.Since(start), 4*time.Second)
		s.stop()
		require.Equal(t, int64(100), k.committed("orders", 0))
	})
}

func TestOrderedConsumerBlocksOnlyRecordsWithTheFailingKey(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "a", "b")
		var down atomic.Bool
		down.Store(true)
		o := options()
		o.KeepOrder = true
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			if string(rec.Key) == "a" && down.Load() {
				return errDown
			}
			return nil
		})
		s.join(0)
		after(2 * time.Second)
		require.Equal(t, int64(0), k.committed("orders", 0))
		require.NotContains(t, s.called(), "orders/0/2")
		require.Contains(t, s.called(), "orders/0/3")
		down.Store(false)
		after(time.Minute)
		require.Equal(t, "orders/0/2", s.called()[len(s.called())-1])
		require.Empty(t, k.in("orders-retry"))
		require.Equal(t, int64(4), k.committed("orders", 0))
		s.stop()
	})
}

func TestOrderedConsumerDeadLettersAfterMaxAttempts(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "a")
		o := options()
		o.KeepOrder, o.QuickAttempts = true, 1
		o.Backoff = &Policy{Steps: []time.Duration{time.Second, time.Minute}, MaxAttempts: Unset}
		calls := 0
		s := k.start(o, func(_ context.Context, rec *delay.Record) error {
			if rec.Offset == 0 {
				calls++
				return errDown
			}
			return nil
		})
		s.join(0)
		after(2 * time.Minute)
		require.Equal(t, 3, calls)
		dead := k.in("orders-dlq")
		require.Len(t, dead, 1)
		require.Equal(t, "MAX_RETRY_EXCEEDED", header(dead[0].Headers, "dlq-reason"))
		require.Equal(t, "3", header(dead[0].Headers, "retry-count"))
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestNthFailureUsesNthRetryTopic(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		o := options()
		o.Ladder, o.QuickAttempts = []string{"30s", "5m"}, 1
		s := k.start(o, failing("x", errDown))
		k.append("orders", 0, "x")
		s.join(0)
		after(time.Second)
		for i, topic := range []string{"orders.retry.30s", "orders.retry.5m", "orders-dlq"} {
			require.Len(t, k.in(topic), 1, topic)
			sent := k.in(topic)[0]
			back := delay.Record{Topic: "orders-billing-redelivery", Key: sent.Key, Value: sent.Value, Headers: append(sent.Headers, delay.Header{Key: []byte("at"), Value: []byte(itoa(i))})}
			if i < 2 {
				k.put(back)
				s.join(0)
				after(time.Second)
			}
		}
		require.Equal(t, "MAX_RETRY_EXCEEDED", header(k.in("orders-dlq")[0].Headers, "dlq-reason"))
		s.stop()
	})
}

func TestInProcessRetriesStopDuringOutage(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 100 {
			k.append("orders", 0, "x")
		}
		s := k.start(options(), failing("x", errDown))
		s.join(0)
		after(2 * time.Second)
		require.Len(t, k.in("orders-retry"), 100)
		require.Len(t, s.called(), 100+maxQuickFailures)
		s.stop()
	})
}

func TestBackoffOfInProcessRetriesDoesNotStallPartition(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		seen := map[int64]bool{}
		s := k.start(options(), func(_ context.Context, rec *delay.Record) error {
			<-time.After(time.Millisecond)
			if rec.Offset%10 == 0 && !seen[rec.Offset] {
				seen[rec.Offset] = true
				return errDown // a second attempt would succeed
			}
			return nil
		})
		for range 10_000 {
			k.append("orders", 0, "x")
		}
		start := time.Now()
		s.join(0)
		for k.committed("orders", 0) < 10_000 {
			after(time.Second)
		}
		require.Less(t, time.Since(start), 20*time.Second)
		require.Greater(t, 1000-len(k.in("orders-retry")), 10, "some are tried again here")
		s.stop()
	})
}

func TestConcurrentConsumerStartAndStopLeaksNoGoroutine(t *testing.T) {
	k := newCluster(t)
	k.append("orders", 0, "a", "bad", "c")
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			for range 20 {
				s := k.start(options(), failing("bad", Permanent(errDown)))
				var both sync.WaitGroup
				both.Go(func() { s.join(0) })
				both.Go(func() {
					ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
					defer cancel()
					s.c.Drain(ctx)
					s.c.Close()
				})
				both.Wait()
				s.c.Close()
			}
		})
	}
	wg.Wait()
}

func TestMetricsCountDoneRetriedAndDeadLetteredRecords(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "good", "good", "bad", "dead")
		reg := prometheus.NewRegistry()
		s := &service{t: t, x: &process{cluster: k}, handler: func(_ context.Context, rec *delay.Record) error {
			switch string(rec.Key) {
			case "bad":
				return errDown
			case "dead":
				return Permanent(errDown)
			}
			return nil
		}}
		var err error
		parts := Parts{Log: s.x, Outlet: s.x}
		s.c, err = NewConsumer(options(), parts, s.handle, zap.NewNop(), reg)
		require.NoError(t, err)
		other := options()
		other.Group = "shipping"
		_, err = NewConsumer(other, parts, s.handle, zap.NewNop(), reg)
		require.NoError(t, err, "a service may have several groups")
		_, err = NewConsumer(other, parts, s.handle, zap.NewNop(), reg)
		require.ErrorContains(t, err, "register the metrics of group shipping")
		s.join(0)
		after(2 * time.Second)
		for outcome, want := range map[string]float64{"done": 2, "retry": 1, "dead_letter": 1} {
			require.InDelta(t, want, counted(t, s.c.metrics.records.WithLabelValues("orders", outcome)), 0, outcome)
		}
		require.InDelta(t, 2, counted(t, s.c.metrics.failures.WithLabelValues("orders", "temporary")), 0)
		require.InDelta(t, 1, counted(t, s.c.metrics.failures.WithLabelValues("orders", "permanent")), 0)
		s.stop()
	})
}

func counted(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	require.NoError(t, c.Write(&m))
	return m.GetCounter().GetValue()
}
