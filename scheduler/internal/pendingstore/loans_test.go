package pendingstore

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

func TestRefusedOversizedPayloadIsDroppedOnlyAfterItIsOffered(t *testing.T) {
	const budget, records = 64 << 10, 20
	for name, c := range map[string]struct {
		pinned, dropped bool
		otherLoans      int64
	}{
		"dropped":       {otherLoans: 1, dropped: true},
		"pinned":        {otherLoans: 1, pinned: true},
		"the only loan": {},
	} {
		m := newModel(t, budget)
		m.cfg.Loans.oversized.Add(c.otherLoans)
		m.PinPayloads(c.pinned)
		m.KeepPayloadsUntil(0)
		m.add("a", 250, 1<<20)
		for range 2 * refusingAfter / (250 * time.Millisecond) {
			m.turn(faults{refuse: true}, 1)
		}
		for range 10 {
			m.turn(faults{refuse: true}, 0)
			require.Equal(t, c.dropped, m.cfg.Budget.Used() < budget, name)
		}
		for range records - 1 {
			m.add("a", 250, 100)
		}
		for range 10 * records {
			m.turn(faults{}, records)
		}
		require.Len(t, m.order, records, name)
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

func TestIndexWithinItsShareGrowsBeyondFullBudgetUnlessPayloadsArePinned(t *testing.T) {
	const budget = 1 << 20
	for _, pinned := range []bool{false, true} {
		m := newModel(t, budget)
		m.cfg.Budget.Open().Force(2 * budget)
		m.PinPayloads(pinned)
		for !m.Full() {
			for range 100 {
				m.add("a", msPerDay+int64(len(m.records)), 0)
			}
			m.ChargeIndex()
		}
		require.Equal(t, !pinned, m.mem.index > m.mem.account.Share())
		require.Less(t, m.mem.index, m.mem.account.Share()*5/4)
	}
}
