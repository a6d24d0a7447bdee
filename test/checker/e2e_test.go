package main

import (
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testseed"
)

func TestMain(m *testing.M) {
	testkafka.Together(3)
	os.Exit(testkafka.Main(m))
}

func checked(t *testing.T, b testkafka.Endpoint, bin string, args ...string) Result {
	t.Helper()
	// Topic names include the seed, so each test on the shared broker needs a different seed.
	own := strconv.FormatUint(testseed.Get(t)+uint64(crc32.ChecksumIEEE([]byte(t.Name()))), 10)
	o, err := parse(append([]string{"-bin", bin, "-seed", own, "-brokers", strings.Join(b.Addrs(), ",")}, args...))
	require.NoError(t, err)
	v, err := check(t.Context(), o)
	require.NoError(t, err)
	t.Log(v)
	return v
}

// largeRun runs the checker on the shared broker. Its callers must not call t.Parallel, so that large runs never
// overlap.
func largeRun(t *testing.T, args ...string) Result {
	t.Helper()
	return checked(t, testkafka.Need(t), testproc.Scheduler(t), args...)
}

// Two processes, five crashes and five stops: no record is lost, early, or repeated without a cause that Limits lists.
// `make chaos-kills` has a larger run.
func TestGuaranteesHoldThroughKillsAndStops(t *testing.T) {
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			args := strings.Fields("-n 20000 -delay 24s -parts 4 -targets 2 -procs 2 -kill 5 -term 5 -delivery " + delivery)
			v := checked(t, testkafka.Need(t), testproc.Scheduler(t), args...)
			require.True(t, v.Kept(), v)
			require.Equal(t, 20000, v.Delivered)
			require.Positive(t, v.Faults.Kills)
			if delivery == exactlyOnce {
				require.Zero(t, v.Allowed)
			}
		})
	}
}

// Memory holds a fifth of the pending records, so most payloads are evicted and refetched, in a due order unrelated to
// log order. No process may exceed the container size in docs/operate/memory.md. The last 24 MiB are for pages of the executable:
// they count as resident, but the kernel reclaims them before it kills a container.
//
// The name makes it run alone, in `make chaos-kills`. Go exceeds its memory limit when other tests take the collector's CPU time.
func TestChaosGuaranteesHoldWhenBacklogExceedsMemory(t *testing.T) {
	v := largeRun(t, "-n", "150000", "-size", "1000", "-delay", "25s", "-parts", "12", "-targets", "4", "-procs", "2", "-kill", "4", "-term", "2",
		"-config", `memory:\n  budget: 32MiB\n  max_in_flight: 8MiB`, "-rss", strconv.Itoa((32*6/5+8+80+24)*11/10), "-used", "delay_scheduler_payloads_read_back_total")
	require.True(t, v.Kept(), v)
	require.Equal(t, 150000, v.Delivered)
}

func TestGracefulStopsCauseNoDuplicates(t *testing.T) {
	t.Parallel()
	v := checked(t, testkafka.Need(t), testproc.Scheduler(t), "-n", "10000", "-delay", "12s", "-term", "4")
	require.True(t, v.Kept(), v)
	require.Zero(t, v.Allowed+v.Forbidden)
}

// This is a short version of `make chaos PART=6`.
func TestRollingRestartWithBacklogResendsNothing(t *testing.T) {
	t.Parallel()
	v := checked(t, testkafka.Need(t), testproc.Scheduler(t), strings.Fields("-n 10000 -rate 2000 -delay 4s -size 50 -parts 2 -targets 2 "+
		"-retries 0.1 -refused 0.02 -named 0.3 -cancel 0.5 -lagging 4 -skewed 0.3 -backlog 10000 -roll 1 -term 1 -changes 4 "+
		"-retry-lateness 2s -pending-cancels 2 -varied -replay")...)
	require.True(t, v.Kept(), v)
	require.Positive(t, v.ProgressRecords)
	require.Positive(t, v.Rescheduled)
}

func TestCancelsSurviveKillsAndStops(t *testing.T) {
	t.Parallel()
	v := checked(t, testkafka.Need(t), testproc.Scheduler(t), "-n", "10000", "-rate", "2500", "-delay", "6s", "-named", "0.7", "-cancel", "0.7", "-kill", "2", "-term", "1")
	require.True(t, v.Kept(), v)
	require.Positive(t, v.Cancelled)
}

// TestCheckerCatchesDeliberateSchedulerBugs uses this scenario to detect the bug "no-barrier". A correct build must pass it.
func TestCancelsHiddenByOpenTransactionStillPreventDelivery(t *testing.T) {
	t.Parallel()
	v := checked(t, testkafka.Need(t), testproc.Scheduler(t), "-n", "3000", "-delay", "10s", "-procs", "1", "-parts", "2", "-named", "1", "-cancel", "0.9", "-transaction", "1s")
	require.True(t, v.Kept(), v)
	require.Positive(t, v.Cancelled)
}

// Builds with deliberate faults prove that the checker detects each kind of violation.
func TestCheckerCatchesDeliberateSchedulerBugs(t *testing.T) {
	t.Parallel()
	testkafka.Need(t)
	faults := map[string]struct {
		seed   string
		args   []string
		caught func(v Result) int
	}{
		"early":                {"1", []string{"-delay", "5m"}, func(v Result) int { return v.Early }},
		"commit-before-ack":    {"2", []string{"-kill", "6", "-delay", "15s", "-grace", "8s", "-commit-interval", "100ms", "-config", `forward:\n  linger: 1s`}, func(v Result) int { return v.Lost }},
		"ignore-completed-set": {"3", []string{"-term", "2", "-pin"}, func(v Result) int { return v.Forbidden }},
		"drop-header":          {"4", nil, func(v Result) int { return v.Changed }},
		// An open transaction hides the cancels until the records that they cancel have been sent.
		"no-barrier": {"5", []string{"-named", "1", "-cancel", "0.9", "-delay", "10s", "-transaction", "2m"}, func(v Result) int { return v.Revived }},
	}
	for name, f := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The seed fixes the moments of the kills and stops.
			args := append([]string{"-fault", name, "-seed", f.seed, "-n", "3000", "-delay", "6s", "-procs", "1", "-parts", "1", "-targets", "1"}, f.args...)
			v := checked(t, testkafka.Need(t), testproc.Program(t, "cmd/scheduler", "fault"), args...)
			require.Positive(t, f.caught(v), "the fault was not seen")
		})
	}
}
