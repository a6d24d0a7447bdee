package forward

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// A descheduled goroutine may wait for its lane so long that the target fails and recovers meanwhile.
func TestOrderIsKeptIfSendingGoroutineSleepsThroughOutage(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		p := w.open("orders-delay", 0)
		p.Expect("orders")
		pass(time.Second)
		w.cluster.set("orders", func(t *topic) { t.down, t.delay = true, time.Millisecond })
		require.Equal(t, 1, p.Send("orders", entries(0, 1, 10)))

		taken := p.send(entries(1, 1, 10), func(f *Forwarder, sizes []int64, at time.Duration) reservation {
			pass(2 * time.Millisecond)
			w.cluster.set("orders", func(t *topic) { t.down = false })
			pass(time.Second)
			return f.reserve(p, "orders", sizes, at)
		})
		pass(time.Second)
		require.Equal(t, delay.Returned, drain(p)[0])
		require.Equal(t, 2-taken, p.Send("orders", entries(0, 2, 10)[:2-taken]), "the lane takes what is left")
		pass(time.Second)
		require.Len(t, w.cluster.log("orders"), 2)
		requireAscending(t, w.cluster.log("orders"))
	})
}
