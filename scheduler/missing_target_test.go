package scheduler

import (
	"slices"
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

		r.producer.setMissing()
		r.awaitSent()
		require.Less(t, float64(r.peak)/costBudget, allowedPeak)
	})
}

func TestLargeRecordsForMissingTargetStayWithinBudget(t *testing.T) {
	slow(t)
	withMissingTarget(t, 200, 200, 900_000, func(t *testing.T, r *costRun) {
		r.watchMemory(time.Minute) // Each record is offered once, four in a second.
		before := r.recordsReadAgain()
		r.watchMemory(20 * time.Second)
		require.Less(t, r.recordsReadAgain()-before, 20.0)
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
		r.producer.setMissing()
		r.awaitSent()
		require.LessOrEqual(t, r.worstLateness(), isolatedWithin)
	})
}

func TestTargetThatReturnsDoesNotWaitForOneThatStaysUnavailable(t *testing.T) {
	slow(t)
	const partitions, returning, returned = 100, 20, "1"
	for name, unavailable := range map[string]func(r *costRun, targets ...string){
		"missing": func(r *costRun, targets ...string) { r.producer.setMissing(targets...) },
		"paused": func(r *costRun, targets ...string) {
			for _, target := range []string{costTarget, returned} {
				r.paused.set(target, Limit{Paused: slices.Contains(targets, target)})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withMissingTarget(t, partitions, partitions-returning, 900_000, func(t *testing.T, r *costRun) {
				unavailable(r, costTarget, returned)
				for i := range returning {
					r.put(partitions-1-i, returned, r.size, time.Now())
				}
				r.watchMemory(10 * time.Second)
				unavailable(r, costTarget)
				r.watchMemory(25 * time.Second) // The forwarder's probes are up to 10 s apart.
				r.producer.mu.Lock()
				unsent := r.unsent
				r.producer.mu.Unlock()
				require.Equal(t, partitions-returning, unsent)
				unavailable(r)
			})
		})
	}
}

func TestLargeRecordsForLimitedTargetStayWithinBudget(t *testing.T) {
	slow(t)
	withMissingTarget(t, 100, 100, 900_000, func(_ *testing.T, r *costRun) {
		r.producer.setMissing()
		r.paused.set(costTarget, Limit{Rate: 1})
		r.watchMemory(time.Minute)
	})
}
