package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCacheIsFilledWhileSendingWaitsForTheReader(t *testing.T) {
	slow(t)
	c := costCase{size: 20_000, budgets: 6, cause: "outage", order: "scattered", partitions: 4, roundTripMs: 5, target: "fast"}
	n := c.neighbour()
	n.DueOrder = true
	n.Cache = true
	withSources(t, n, func(t *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		began := r.prepare()
		var written int64
		for unsent := m.Records; unsent == m.Records; {
			require.Less(t, time.Since(began), time.Minute, "nothing is sent")
			written = m.cache.disk.Stats().Written
			m.after(10 * time.Millisecond)
			m.producer.mu.Lock()
			unsent = m.unsent
			m.producer.mu.Unlock()
		}
		require.Greater(t, written, int64(m.Records*m.Size/2))
		r.drain(began)
		m.requireDueOrderInEachLane()
	})
}

// Beside the fill, each pass would read the whole log.
func TestOverdueBacklogWaitsForALongFill(t *testing.T) {
	slow(t)
	c := costCase{size: 20_000, budgets: 6, cause: "outage", order: "scattered", partitions: 4, roundTripMs: 5, target: "fast"}
	n := c.neighbour()
	n.DueOrder = true
	n.Cache = true
	withSources(t, n, func(t *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		r.broker.bandwidth /= 20
		r.drain(r.prepare())
		m.requireDueOrderInEachLane()
		require.Less(t, r.recordsReadAgain()/float64(m.Records), 1.2)
	})
}
