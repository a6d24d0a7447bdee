package main

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func seed(t *testing.T) string {
	t.Helper()
	return strconv.FormatUint(testseed.Get(t), 10)
}

// cancelsThroughKills names every record, cancels or replaces 90% of them, and kills one of two
// processes 20 times.
func cancelsThroughKills(t *testing.T, records int, args ...string) {
	t.Helper()
	v := largeRun(t, append(args, "-seed", seed(t), "-n", strconv.Itoa(records),
		"-named", "1", "-cancel", "0.9", "-procs", "2", "-kill", "20")...)
	require.True(t, v.Kept(), v)
	require.Greater(t, v.Cancelled, records/2, "too few cancels were in time to prove anything")
	require.Positive(t, v.CloseCalls)
}

// Records expire while a killed process is away, and when their producer's clock is far behind.
func TestChaosCancelsSurviveKills(t *testing.T) {
	cancelsThroughKills(t, 200_000, "-rate", "10000", "-delay", "30s",
		"-pending-cancels", "6", "-skewed", "0.05", "-lateness", "1s", "-varied", "-replay")
}

// The records' delay-names overflow the smallest memory budget, so reading stalls before it reaches the cancels.
func TestChaosCancelsApplyWhenMemoryIsFull(t *testing.T) {
	cancelsThroughKills(t, 400_000, "-size", "50", "-delay", "50s",
		"-config", `memory:\n  budget: 8MiB\n  max_in_flight: 4MiB`, "-used", "delay_scheduler_budget_stalls_total")
}
