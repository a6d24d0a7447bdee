package cases

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// team is a consumer group built on the Go template. It counts its handler's calls.
type team struct {
	mu    sync.Mutex // guards what follows
	calls map[string]int
	from  map[string]string // the topic from which each value was last consumed
}

// join runs a team's consumer until the test ends.
func (w *testEnv) join(group string, handle func(value string, call int) error) *team {
	w.t.Helper()
	who := &team{calls: map[string]int{}, from: map[string]string{}}
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: w.broker.Addrs(), MetadataRefresh: time.Second},
		ConsumerOptions: retry.ConsumerOptions{Group: group, Topics: []string{w.name}, QuickAttempts: 1},
		SessionTimeout:  6 * time.Second,
	}, func(_ context.Context, rec *delay.Record) error {
		who.mu.Lock()
		who.calls[string(rec.Value)]++
		n := who.calls[string(rec.Value)]
		who.from[string(rec.Value)] = rec.Topic
		who.mu.Unlock()
		return handle(string(rec.Value), n)
	}, zaptest.NewLogger(w.t), nil)
	require.NoError(w.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	w.t.Cleanup(func() {
		cancel()
		require.NoError(w.t, <-done)
	})
	return who
}

func (who *team) called(value string) int {
	who.mu.Lock()
	defer who.mu.Unlock()
	return who.calls[value]
}

func TestRetryReachesOnlyTheGroupThatFailed(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	own := w.name[len(w.name)-8:] // other tests have groups on this broker too
	w.createWith("retry", 2, testkafka.LogAppendTime())
	w.createWith("dlq", 2, nil)
	w.createWith("billing-"+own+"-redelivery", 2, nil)
	w.createWith("shipping-"+own+"-redelivery", 2, nil)
	w.broker.CreateTopic(w.name, 2, nil)
	w.start(fmt.Sprintf("sources:\n  - topics: [\"%s-retry\"]\n    retry: {steps: [200ms, 400ms], jitter: 0}\n", w.name))
	billing := w.join("billing-"+own, func(value string, call int) error {
		switch {
		case value == "flaky" && call < 3, value == "hopeless":
			return errors.New("the provider is down")
		case value == "poisoned":
			return retry.Permanent(errors.New("no such account"))
		}
		return nil
	})
	shipping := w.join("shipping-"+own, func(string, int) error { return nil })
	for _, value := range []string{"ok", "flaky", "hopeless", "poisoned"} {
		w.produce(&kgo.Record{Topic: w.name, Key: []byte(value), Value: []byte(value)})
	}
	dead := w.exactly("dlq", 2, waitTimeout, time.Second)
	reasons := map[string]string{}
	for _, r := range dead {
		reasons[string(r.Value)] = header(r, "dlq-reason")
		require.Equal(t, "billing-"+own, header(r, "target-group"))
		require.Equal(t, w.name, header(r, "original-topic"))
	}
	require.Equal(t, map[string]string{"poisoned": "NON_RETRYABLE", "hopeless": "MAX_RETRY_EXCEEDED"}, reasons)
	require.Eventually(t, func() bool { return billing.called("flaky") == 3 }, waitTimeout, 20*time.Millisecond)
	require.Equal(t, 3, billing.called("hopeless"), "once, and once for each step")
	for _, value := range []string{"ok", "flaky", "hopeless", "poisoned"} {
		require.Eventually(t, func() bool { return shipping.called(value) > 0 }, waitTimeout, 20*time.Millisecond)
		require.Equal(t, 1, shipping.called(value), "%s did not fail for shipping", value)
	}
	billing.mu.Lock()
	defer billing.mu.Unlock()
	require.Equal(t, w.topic("billing-"+own+"-redelivery"), billing.from["flaky"])
}
