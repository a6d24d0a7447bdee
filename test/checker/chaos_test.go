package main

import (
	"strconv"
	"strings"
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

// These runs allow no repeat at all, whatever excuses it.
func TestChaosKillsRepeatNothingWithTheFileOfConfigInit(t *testing.T) {
	for name, tc := range map[string]struct {
		kills int
		args  string
	}{
		"100 a second":  {3, "-n 2000 -rate 100 -delay 2s -procs 1 -targets 1"},
		"5000 a second": {3, "-n 100000 -rate 5000 -delay 2s -procs 1 -targets 1"},
		"mixed":         {25, "-n 80000 -rate 1000 -delay 5s -procs 2 -tenants 20 -named 0.3 -cancel 0.5 -retries 0.1 -backlog 10000"},
	} {
		t.Run(name, func(t *testing.T) {
			v := largeRun(t, append(strings.Fields(tc.args), "-init", "-kill", strconv.Itoa(tc.kills))...)
			require.True(t, v.Kept(), v)
			require.Zero(t, v.Allowed, v)
			require.Positive(t, v.Faults.Kills)
		})
	}
}
