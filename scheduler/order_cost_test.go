package scheduler

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The cost table is for log order. In due order, each memory-full of a scattered backlog takes one read of the log.
// A pass that brings much less would thrash.
func TestBacklogInDueOrderFillsMemoryWithEachPass(t *testing.T) {
	slow(t)
	for _, c := range []costCase{
		{size: 2000, budgets: 6, cause: "outage", order: "scattered", partitions: 1, roundTripMs: 5, target: "fast"},
		{size: 2000, budgets: 6, cause: "outage", order: "scattered", partitions: 12, roundTripMs: 5, target: "third"},
		{size: 2000, budgets: 6, cause: "outage", order: "log", partitions: 4, roundTripMs: 5, target: "fast"},
		{size: 2000, budgets: 6, cause: "pause", order: "scattered", partitions: 4, targets: 3, roundTripMs: 5, target: "fast"},
		{size: 2000, budgets: 6, cause: "limit", order: "scattered", partitions: 4, roundTripMs: 5, target: "third"},
		{size: 2000, budgets: 6, cause: "missing", order: "scattered", partitions: 4, roundTripMs: 5, target: "fast"},
		{size: 2000, budgets: 6, cause: "burst", order: "scattered", partitions: 4, roundTripMs: 5, target: "fast"},
		{size: 20_000, budgets: 6, cause: "outage", order: "scattered", partitions: 12, roundTripMs: 30, target: "slow"},
		{size: 200_000, budgets: 6, cause: "outage", order: "scattered", partitions: 1, roundTripMs: 5, target: "fast"},
		{size: 900_000, budgets: 6, cause: "outage", order: "scattered", partitions: 48, roundTripMs: 5, target: "fast"},
	} {
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			n := c.neighbour()
			n.DueOrder = true
			withSources(t, n, func(t *testing.T, m *isolationRun) {
				r := newCostRun(m, c)
				r.drain(r.prepare())
				m.requireDueOrderInEachLane()
				reads := r.recordsReadAgain() / float64(m.Records)
				t.Logf("%.2f reads, %.2f budgets", reads, float64(m.peak)/costBudget)
				require.Less(t, reads, map[string]float64{"log": 1.5, "scattered": 2 * float64(c.budgets)}[c.order])
				require.Less(t, float64(m.peak), allowedPeak*costBudget)
			})
		})
	}
}

func (m *isolationRun) requireDueOrderInEachLane() {
	m.t.Helper()
	slices.SortStableFunc(m.records, func(a, b isolationRecord) int { return cmp.Compare(a.due, b.due) })
	last := map[isolationTie]int64{}
	for _, rec := range m.records {
		lane := isolationTie{source: rec.source, target: rec.target}
		if rec.sentAt < last[lane] {
			require.Fail(m.t, "a record has overtaken an earlier one", "%+v", rec)
		}
		last[lane] = rec.sentAt
	}
}
