package pendingstore

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestPrepayingChangesNeitherTheChargeNorTheEvictions(t *testing.T) {
	for seed := range testseed.Range(t, *seeds) {
		r := rand.New(rand.NewPCG(seed, 2))
		const budget = 512 << 10
		plain := newModel(t, budget)
		prepaying := newModel(t, budget)
		for plain.index.Far() < 200 {
			n := 1 + r.IntN(4*minPrepaid)
			maxSize := 1 << r.IntN(12)
			prepaying.Prepay(n)
			for range n {
				due := 1000 * (1 + r.Int64N(15))
				size := r.IntN(maxSize)
				plain.add("a", due, size)
				prepaying.add("a", due, size)
				require.Equal(t, plain.cfg.Budget.Used()+prepaying.mem.prepaid, prepaying.cfg.Budget.Used(), "seed %d", seed)
			}
			prepaying.RefundPrepaid()
			require.Equal(t, plain.cfg.Budget.Used(), prepaying.cfg.Budget.Used(), "seed %d", seed)
			require.Equal(t, plain.index.PayloadHorizon(), prepaying.index.PayloadHorizon(), "seed %d", seed)
		}
	}
}

func TestPrepayingLeavesMostFreeMemoryToOtherPartitions(t *testing.T) {
	const budget = 1 << 20
	m := newModel(t, budget)
	var most int64
	for n := range 4096 {
		m.Prepay(n)
		most = max(most, m.cfg.Budget.Used())
		m.RefundPrepaid()
	}
	require.EqualValues(t, budget/prepaidDivisor, most)
	require.Zero(t, m.cfg.Budget.Used())
}
