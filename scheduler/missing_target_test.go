package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// withMissingTarget starts a scheduler after an outage. Each of the first loaded partitions has one large overdue record for a
// target that does not exist.
func withMissingTarget(t *testing.T, partitions, loaded, size int, f func(t *testing.T, r *costRun)) {
	t.Helper()
	c := costCase{size: size, partitions: partitions, roundTripMs: 5, target: "fast"}
	withSources(t, c.neighbour(), func(t *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		r.producer.setMissing(costTarget)
		r.begin()
		r.after(3 * time.Second)
		r.end()
		for source := range loaded {
			r.put(source, costTarget, size, time.Now())
		}
		r.begin()
		f(t, r)

		r.producer.setMissing("")
		r.awaitSent()
		require.Less(t, float64(r.peak)/costBudget, allowedPeak)
	})
}

func TestLargeRecordsForMissingTargetStayWithinBudget(t *testing.T) {
	slow(t)
	withMissingTarget(t, 200, 200, 900_000, func(t *testing.T, r *costRun) {
		r.watchMemory(10 * time.Second)
		before := r.recordsReadAgain()
		r.watchMemory(time.Minute)
		perSecond := (r.recordsReadAgain() - before) / time.Minute.Seconds()
		t.Logf("%.1f records a second are read again", perSecond)
		require.Less(t, perSecond, 10.0)
	})
}

func TestWorkingTargetIsOnTimeBesideMissingOne(t *testing.T) {
	slow(t)
	const partitions, loaded, timers = 100, 80, 20
	withMissingTarget(t, partitions, loaded, 900_000, func(t *testing.T, r *costRun) {
		r.watchMemory(5 * time.Second)
		for i := range timers {
			r.put(i, timersTarget, 100, time.Now().Add(time.Second))
			r.put(loaded+i, timersTarget, 100, time.Now().Add(time.Second))
			r.watchMemory(330 * time.Millisecond)
		}
		r.watchMemory(time.Second)
		r.producer.setMissing("")
		r.awaitSent()
		require.LessOrEqual(t, r.worstLateness(), isolatedWithin)
	})
}
