package forward

import (
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

type throttledCluster struct {
	*cluster
	topic string
}

func (c throttledCluster) Throttled(topic string) bool { return topic == c.topic }

func TestThrottlingIsNotReportedAsStall(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "silent"}, func(w *world) {
		w.f.Use(throttledCluster{w.cluster, "orders"})
		o := w.owner("a-delay", 0)
		for i, name := range []string{"orders", "silent"} {
			w.cluster.set(name, func(t *topic) { t.silent = true })
			o.send(name, entry(int64(i), 5))
		}
		pass(12 * time.Second)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedLane, Subject: "silent", Detail: "no produce response for 12s; stalled records: 1"}}, w.f.Degraded())
		require.Equal(t, "throttled by a broker quota for 12s; stalled records: 1", w.lane("orders").Error)
	})
}
