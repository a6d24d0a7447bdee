package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// These are the manual's alternatives to the circuit breaker, for endpoints that differ by customer.
func TestF120DeadEndpointDelaysNoOtherCustomersRetries(t *testing.T) {
	t.Parallel()
	const (
		dead, others = 200, 30
		interval     = 500 * time.Millisecond
		slack        = 10 * time.Second
	)
	for name, c := range map[string]struct {
		policy  string
		headers []string // what the consumer adds when the dead endpoint fails again
	}{
		"long steps":  {policy: "{steps: [500ms, 1h, 12h], jitter: 0}"},
		"retry delay": {policy: "{initial: 500ms, jitter: 0}", headers: []string{"delay-ms", "3600000"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.create("hooks", "hooks-retry", "hooks-dlq")
			p := w.start("sources:\n  - topics: [" + w.topic("hooks-retry") + "]\n    retry: " + c.policy)
			w.consume(func(r *kgo.Record) *kgo.Record {
				if string(r.Key) != "dead" {
					return nil
				}
				return failed(r, w.topic("hooks-retry"), c.headers...)
			}, "hooks")
			fail := func(customer string, n int) {
				records := make([]*kgo.Record, n)
				for i := range records {
					records[i] = w.record("hooks-retry", "", text("retry-count", "1"), text("original-topic", w.topic("hooks")))
					records[i].Key = []byte(customer)
				}
				w.produce(records...)
			}

			fail("dead", dead)
			w.arrived("hooks-retry", 2*dead, waitTimeout)
			fail("other", others)

			failures := w.arrived("hooks-retry", 2*dead+others, waitTimeout)[2*dead:]
			var latest time.Duration
			for i, r := range w.exactly("hooks", dead+others, waitTimeout, 2*interval)[dead:] {
				require.Equal(t, "other", string(r.Key))
				late := r.Timestamp.Sub(failures[i].Timestamp) - interval
				require.GreaterOrEqual(t, late, time.Duration(0))
				latest = max(latest, late)
			}
			t.Logf("at most %v late", latest)
			require.Less(t, latest, slack)
			p.awaitPending(dead, waitTimeout)
			w.requireCount("hooks-dlq", 0)
		})
	}
}
