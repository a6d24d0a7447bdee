package cases

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// Three brokers replicate everything with min.insync.replicas=2. Each in turn is killed or stopped and restarted while
// two schedulers work. Each scheduler is given the address of only one.
func TestBrokerRestartsLoseNoRecord(t *testing.T) {
	t.Parallel()
	testkafka.Need(t)
	c := testkafka.Start(t, testkafka.WithBrokers(3))
	w := newTestEnv(t, c)
	const n, partitions = 3000, 6
	replicated := map[string]string{"message.timestamp.type": "LogAppendTime", "min.insync.replicas": "2"}
	w.createWith("delay", partitions, replicated)
	w.createWith("a", 3, replicated)
	w.createWith("dlq", 1, replicated)
	w.bootstrapFrom(0)
	first := w.start()
	w.bootstrapFrom(1)
	second := w.start()

	records := make([]*kgo.Record, 0, n)
	for range n {
		records = append(records, w.later("a", rand.Int64N(20_000)))
	}
	w.produce(records...)
	for i, id := range c.NodeIDs() {
		if i == 1 {
			c.Terminate(id)
		} else {
			c.Kill(id)
		}
		c.Restart(id)
	}

	arrived := w.exactly("a", n, waitTimeout, 3*time.Second)
	require.Len(t, copies(arrived), n, "no scheduler was killed, so nothing comes twice")
	for _, r := range arrived {
		require.GreaterOrEqual(t, ms(r), number(t, header(r, "delay-due")), "early")
	}
	require.Empty(t, first.status().Health.Why)
	require.Empty(t, second.status().Health.Why)
	first.stop()
	second.stop()
}
