package cases

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// consumer handles the records of a topic. While its provider is down it sends each to the retry topic, with all its
// headers.
type consumer struct {
	mu     sync.Mutex
	down   bool
	failed map[string]int // by the record's key
	done   map[string]int
}

func (c *consumer) set(down bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down = down
}

func (c *consumer) counts() (done, most int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.failed {
		most = max(most, n)
	}
	return len(c.done), most
}

// handle counts the attempt and reports whether it failed.
func (c *consumer) handle(r *kgo.Record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down {
		c.failed[string(r.Key)]++
		return true
	}
	c.done[string(r.Key)]++
	return false
}

func (c *consumer) run(ctx context.Context, client *kgo.Client, retries string) {
	for ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			if c.handle(r) {
				client.Produce(ctx, &kgo.Record{Topic: retries, Key: r.Key, Value: r.Value, Headers: r.Headers}, nil)
			}
		}
	}
}

// Without the circuit breaker, three retries a second apart would be used up long before the provider is back.
func TestOutageDoesNotExhaustRetriesWithCircuitBreaker(t *testing.T) {
	t.Parallel()
	const payments, retries = 6, 3
	w := newTestEnv(t, testkafka.Need(t))
	w.create("pay", "pay-retry", "pay-dlq")
	p := w.start("sources:\n  - topics: [" + w.topic("pay-retry") + "]\n    retry: {initial: 1s, multiplier: 1, jitter: 0, max_attempts: " + strconv.Itoa(retries) +
		", outage: {share: 0.5, samples: 5, window: 3s}}")
	c := &consumer{down: true, failed: map[string]int{}, done: map[string]int{}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	client := testkafka.Client(t, w.broker, kgo.ConsumeTopics(w.topic("pay")), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0))
	running.Go(func() { c.run(ctx, client, w.topic("pay-retry")) })
	defer running.Wait()
	defer cancel()

	records := make([]*kgo.Record, payments)
	for i := range records {
		records[i] = w.record("pay-retry", "", text("retry-count", "1"), text("original-topic", w.topic("pay")))
		records[i].Key = []byte(strconv.Itoa(i))
	}
	w.produce(records...)
	p.awaitDegraded("outage", true)
	var st struct {
		Outages []struct {
			Target  string
			Out     bool
			Waiting int
		}
	}
	require.Eventually(t, func() bool {
		p.get("/v1/status", &st)
		return len(st.Outages) == 1 && st.Outages[0].Waiting > 0
	}, waitTimeout, 20*time.Millisecond)
	require.Equal(t, w.topic("pay"), st.Outages[0].Target)
	require.True(t, st.Outages[0].Out)
	require.Equal(t, http.StatusOK, p.get("/readyz", nil))
	require.Eventually(t, func() bool { _, most := c.counts(); return most > retries }, waitTimeout, 100*time.Millisecond)

	c.set(false)
	require.Eventually(t, func() bool { done, _ := c.counts(); return done == payments }, waitTimeout, 100*time.Millisecond)
	p.awaitPending(0, waitTimeout)
	w.requireCount("pay-dlq", 0)
}
