package scheduler

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// These tests check what a backlog pays for the other targets' priority.

func TestOverdueBurstStaysWithinBudgetWhileItIsRead(t *testing.T) {
	slow(t)
	n := neighbour{Budget: 4 << 20, Partitions: 1, Loaded: 1, Targets: 1, Records: 100_000, Size: 100, Bandwidth: 2.5e6}
	withNeighbour(t, n, func(t *testing.T, m *isolationRun) {
		due := time.Now()
		m.putBacklog(rand.New(rand.NewPCG(1, 2)), due)
		m.awaitSent()
		require.Less(t, m.peak, n.Budget*5/4)
		require.Less(t, m.backlogEnd.Sub(due), 8*time.Second, "the link needs 4 s")
	})
}

func TestScatteredBurstBesideTimersFillsMemoryWithEachPass(t *testing.T) {
	slow(t)
	for partitions, most := range map[int]float64{1: 12, 12: 20} { // Idle partitions keep their shares, which are half of the budget.
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			n := neighbour{Budget: 4 << 20, Partitions: partitions, Loaded: 1, Targets: 1, Records: 20_000, Size: 1000, Spread: time.Second / 2, Bandwidth: 2e8}
			withNeighbour(t, n, func(t *testing.T, m *isolationRun) {
				due := time.Now().Add(5 * time.Second)
				m.put(0, timersTarget, 100, due)
				m.put(0, timersTarget, 100, due.Add(time.Minute))
				m.putBacklog(rand.New(rand.NewPCG(1, 2)), due)
				m.awaitSent()
				require.LessOrEqual(t, m.count(m.s.metrics.passes), most, "the backlog has six budgets")
			})
		})
	}
}

func TestBurstOfTinyRecordsBesideTimersNeedsFewPassesAndNoExtraMemory(t *testing.T) {
	slow(t)
	n := neighbour{Budget: 1 << 20, Partitions: 1, Loaded: 1, Targets: 4, Records: 80_000, Size: 10, Spread: time.Second, Bandwidth: 2e8}
	withNeighbour(t, n, func(t *testing.T, m *isolationRun) {
		due := time.Now().Add(5 * time.Second)
		m.put(0, timersTarget, 100, due)
		m.put(0, timersTarget, 100, due.Add(time.Minute))
		m.putBacklog(rand.New(rand.NewPCG(1, 2)), due)
		m.awaitSent()
		require.Less(t, m.peak, n.Budget*5/4)
		require.LessOrEqual(t, m.sources[0].logReads(), 30.0, "the index leaves half of the budget for each pass")
	})
}

func TestUnequalBacklogsKeepDueOrderAfterPause(t *testing.T) {
	slow(t)
	n := neighbour{Budget: 8 << 20, Partitions: 1, Loaded: 1, Targets: 4, Records: 6000, Size: 1000, Spread: time.Second, Bandwidth: 2e8}
	withNeighbour(t, n, func(t *testing.T, m *isolationRun) {
		r := rand.New(rand.NewPCG(1, 2))
		due := time.Now().Add(5 * time.Second)
		m.pauseBacklog(true)
		m.putBacklog(r, due)
		for range 15_000 {
			m.put(0, "0", n.Size, due.Add(time.Duration(r.Int64N(int64(n.Spread)))))
		}
		m.after(20 * time.Second)
		m.pauseBacklog(false)
		m.awaitSent()
		slices.SortStableFunc(m.records, func(a, b isolationRecord) int { return cmp.Compare(a.due, b.due) })
		last := map[string]int64{}
		for _, rec := range m.records {
			require.GreaterOrEqual(t, rec.sentAt, last[rec.target], "%+v has overtaken an earlier record", rec)
			last[rec.target] = rec.sentAt
		}
	})
}

func TestWaitingReadersSurviveRebalancesAndRestarts(t *testing.T) {
	slow(t)
	c := costCase{size: 8000, budgets: 10, order: "scattered", partitions: 12, roundTripMs: 30, target: "third"}
	for seed := range testseed.Range(t, 4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withSources(t, c.neighbour(), func(t *testing.T, m *isolationRun) {
				random := rand.New(rand.NewPCG(seed, 9))
				r := newCostRun(m, c)
				r.prepare()
				for range 8 {
					r.after(time.Duration(300+random.IntN(400)) * time.Millisecond)
					switch random.IntN(3) {
					case 0:
						r.s.Release(t.Context())
						r.s.Quiesce(t.Context())
						r.s.Assign(m, r.claims())
					case 1:
						<-r.stopping(time.Minute)
						r.end()
						r.begin()
					case 2:
						r.paused.set(costTarget, oneOf(random, Limit{Paused: true}, Limit{Rate: 2000}))
						r.after(700 * time.Millisecond)
						r.paused.set(costTarget, Limit{})
					}
				}
				r.awaitSent()
				require.Zero(t, r.unsent)
			})
		})
	}
}

// Batches of a few long timers among completed records make the reader look slow, and so a slow target fast.
func TestSparseStartOfLogDoesNotMakeReaderWaitForSlowTarget(t *testing.T) {
	slow(t)
	c := costCase{size: 2000, budgets: 4, order: "log", partitions: 1, roundTripMs: 5, target: "slow", bystander: true}
	withSources(t, c.neighbour(), func(t *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		r.begin()
		r.after(3 * time.Second)
		for range 300 {
			r.sources[0].add("tomorrow", 24*time.Hour)
			for range 500 {
				r.put(0, "done", 1, time.Now())
			}
			r.after(20 * time.Millisecond)
		}
		r.awaitSent()
		r.end()
		r.write(time.Now().Add(-time.Minute), time.Minute)
		r.begin()
		r.drain(time.Now())
		require.Less(t, r.worstLateness(), 3*time.Second, "reading takes 2 s, and sending 6 s")
	})
}
