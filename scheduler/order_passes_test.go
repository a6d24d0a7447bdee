package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// orderCost is the cost of a backlog in one order.
type orderCost struct {
	backlogCost

	passes float64 // through Kafka's log, for each partition
}

func (c costCase) measureOrder(t *testing.T, dueOrder, cache bool) (cost orderCost) {
	t.Helper()
	n := c.neighbour()
	n.DueOrder = dueOrder
	n.Cache = cache
	withSources(t, n, func(t *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		began := r.prepare()
		r.drain(began)
		if dueOrder {
			m.requireDueOrderInEachLane()
		}
		cost.again = r.recordsReadAgain() / float64(m.Records)
		cost.drain = m.backlogEnd.Sub(began).Seconds()
		cost.peak = float64(m.peak) / costBudget
		cost.passes = m.count(m.s.metrics.passes) / float64(c.partitions)
		t.Logf("%+v", cost)
	})
	return cost
}

// In log order, one pass can send a scattered burst as it reads it. Due order cannot take fewer passes than memory-fulls.
func TestBurstInDueOrderTakesOnePassForEachMemoryFull(t *testing.T) {
	slow(t)
	c := costCase{size: 20_000, budgets: 6, cause: "burst", order: "scattered", partitions: 4, roundTripMs: 5, target: "fast"}
	require.LessOrEqual(t, c.measureOrder(t, true, false).passes, float64(c.budgets))
}

func TestCachedBurstIsAsFastInDueOrder(t *testing.T) {
	slow(t)
	for _, partitions := range []int{1, 4} {
		c := costCase{size: 20_000, budgets: 6, cause: "burst", order: "scattered", partitions: partitions, roundTripMs: 5, target: "fast"}
		require.Less(t, c.measureOrder(t, true, true).drain, allowedCost*c.measureOrder(t, false, true).drain)
	}
}

func TestBacklogWrittenInDueOrderIsReadOnceMore(t *testing.T) {
	slow(t)
	for _, target := range []string{"fast", "slow"} {
		c := costCase{size: 2000, budgets: 4, cause: "outage", order: "log", partitions: 12, roundTripMs: 5, target: target}
		cost := c.measureOrder(t, true, false)
		require.Less(t, cost.again, 0.9, "a quarter stays in memory")
		require.Less(t, cost.peak, 1.1)
	}
}
