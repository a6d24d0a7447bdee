package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEmptyPartitionKeepsOnlyASmallPayloadBeyondFullBudget(t *testing.T) {
	const budget = 1 << 20
	for size, kept := range map[int]bool{100: true, budget / 4: false} {
		m := newModel(t, budget)
		m.cfg.Budget.Open().Force(budget)
		m.add("a", 1000, size)
		require.Equal(t, kept, m.cfg.Budget.Used() > budget, size)
		require.Equal(t, kept, m.index.Far() == 0, size)
	}
}

func TestRefusedOversizedPayloadIsOfferedAndThenDroppedUnlessPinned(t *testing.T) {
	const budget = 64 << 10
	for _, pinned := range []bool{false, true} {
		m := newModel(t, budget)
		m.PinPayloads(pinned)
		m.add("a", 250, 1<<20)
		for range 2 * refusingAfter / (250 * time.Millisecond) {
			m.turn(faults{refuse: true}, 10)
		}
		for range 10 {
			m.turn(faults{refuse: true}, 10)
			require.Equal(t, pinned, m.cfg.Budget.Used() > budget)
		}
		m.finish()
		require.Equal(t, []int64{0}, m.order)
	}
}

func TestLanesOfUnavailableTargetsLeaveHalfOfThePriorityLoans(t *testing.T) {
	const budget = 1 << 20
	m := newModel(t, budget)
	m.cfg.Budget.Open().Force(2 * budget)
	m.mem.borrow(m.mem.loans.limit/4, 0)
	m.SetTime(0, 2*refusingAfter)
	l := m.due.lanes.get(laneName{Target: "a"})
	require.Equal(t, m.mem.loans.limit*3/4, m.due.lendable(l))
	l.Sent(0, refusingAfter)
	require.Equal(t, m.mem.loans.limit*3/4, m.due.lendable(l))
	l.Parked = func() bool { return true }
	require.Equal(t, m.mem.loans.limit/4, m.due.lendable(l))
}
