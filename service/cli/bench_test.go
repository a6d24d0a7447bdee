package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/dev/measure"
)

func TestBenchMeasuresRunningScheduler(t *testing.T) {
	t.Parallel()
	// Do not use the broker of "scheduler dev": it would auto-create the topics that the benchmark deletes.
	brokers := broker(t, "orders-delay", "orders-dlq")
	listen, err := port.Free()
	require.NoError(t, err)
	url := "http://" + listen
	start(t, "run", wildcardSources, "--brokers", brokers, "--http-listen", listen, "--set", "kafka.metadata_refresh=1s")
	require.Eventually(t, func() bool { return scheduler(t, "health", "--url", url).Code == command.ExitOK }, testTimeout, 50*time.Millisecond)
	require.Eventually(t, func() bool { return strings.Contains(topicNames(t, brokers), "-status") }, testTimeout, 50*time.Millisecond)
	chart := filepath.Join(t.TempDir(), "late.svg")

	r := testcli.RequireOK(t, scheduler(t, "bench", "--brokers", brokers, "--metrics", url, "--rate", "500", "--count", "400", "--delay", "uniform:100ms..600ms",
		"--partitions", "2", "--targets", "2", "--chart", chart, "--yes", "-o", "json"))

	res := testcli.Parse[measure.Result](t, r)
	require.Empty(t, res.Broken())
	require.Equal(t, []int{400, 400, 2}, []int{res.Records, res.Forwarded, res.Targets})
	require.GreaterOrEqual(t, res.Copy.Records, 400)
	require.Positive(t, res.Memory.Most)
	require.Equal(t, url, res.Memory.Of)
	require.Contains(t, r.Stderr, "will be created and then deleted")
	svg, err := os.ReadFile(chart)
	require.NoError(t, err)
	require.Contains(t, string(svg), "400 records, uniform 100ms to 600ms, 500/s")
	require.Equal(t, "__delay-scheduler-progress __delay-scheduler-status orders-delay orders-dlq", topicNames(t, brokers))
}

func topicNames(t *testing.T, brokers string) string {
	t.Helper()
	c := client(t, brokers)
	m, err := kadm.NewClient(c).ListTopics(t.Context())
	require.NoError(t, err)
	return strings.Join(m.Names(), " ")
}

func TestBenchSelfFlagRunsItsOwnScheduler(t *testing.T) {
	t.Parallel()
	brokers := broker(t)

	r := testcli.RequireOK(t, scheduler(t, "bench", "--self", "--brokers", brokers, "--rate", "0", "--count", "2000", "--delay", "instant:1s", "--value-size", "50", "--no-copy", "--yes"))

	for _, want := range []string{
		"2000 records of 50 bytes, unlimited rate, one instant, 1s after the start", "No record was early, lost, duplicated or refused.",
		"Memory was measured for this process",
	} {
		require.Contains(t, r.Stdout, want)
	}
	require.NotContains(t, r.Stdout, "The brokers do not set append times")
	require.NotContains(t, r.Stdout, "plain copy", "it was not asked for")
	require.Empty(t, topicNames(t, brokers))
}

// "bench --self" runs its own scheduler. If another scheduler read the same source, every record would be forwarded twice.
func TestBenchSelfFlagGetsNoDuplicatesFromAnotherScheduler(t *testing.T) {
	t.Parallel()
	_, brokers, _ := dev(t, t.TempDir())

	r := testcli.RequireOK(t, scheduler(t, "bench", "--self", "--brokers", brokers, "--count", "100", "--rate", "1000", "--delay", "200ms", "--yes", "-o", "json"))

	res := testcli.Parse[measure.Result](t, r)
	require.Empty(t, res.Broken())
}

func TestBenchAsksForConfirmation(t *testing.T) {
	t.Parallel()
	brokers := broker(t)

	r := scheduler(t, "bench", "--brokers", brokers)

	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, "pass --yes")
	require.Regexp(t, `bench-\w+-target-1 +4 +default`, r.Stdout)
	require.Empty(t, topicNames(t, brokers))
}

func TestBenchWithoutSchedulerFails(t *testing.T) {
	t.Parallel()
	brokers := broker(t)

	r := scheduler(t, "bench", "--brokers", brokers, "--appear", "500ms", "--yes")

	require.Equal(t, command.ExitFailure, r.Code)
	for _, want := range []string{"no scheduler forwards records of the new topic within 500ms", "scheduler health", "--self"} {
		require.Contains(t, r.Stderr, want)
	}
	require.Empty(t, topicNames(t, brokers))
}

func TestInterruptedBenchDeletesTopics(t *testing.T) {
	t.Parallel()
	brokers := broker(t)
	b := start(t, "bench", "--self", "--brokers", brokers, "--rate", "1000", "--duration", "1h", "--delay", "1h", "--yes")
	b.await("writing")

	require.Equal(t, command.ExitFailure, b.stop())

	require.Contains(t, b.errOut.String(), "interrupted; the topics were deleted")
	require.Empty(t, topicNames(t, brokers))
}

func TestBenchFailsIfConfigWouldRejectBenchRecords(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"sources:\n  - topics: [orders-delay]\n":                 "no source reads it",
		"targets:\n  allow: [orders]\n":                          "TARGET_REFUSED",
		"sources:\n  - topics: ['*-delay']\n    max_delay: 5s\n": "DELAY_OUT_OF_RANGE",
	} {
		r := scheduler(t, "bench", "-c", testcli.File(t, "scheduler.yaml", text), "--brokers", "127.0.0.1:1", "--yes")
		require.Equal(t, command.ExitUsage, r.Code, r.Stderr)
		require.Contains(t, r.Stderr, want)
		require.Contains(t, r.Stderr, "--prefix")
	}
}

func TestBenchReportsAllFlagErrors(t *testing.T) {
	t.Parallel()
	r := scheduler(t, "bench", "--rate", "-1", "--count", "-2", "--duration", "-3s", "--delay", "soon", "--value-size", "3", "--partitions", "0",
		"--replication", "0", "--targets", "1000000000", "--prefix", "a b", "--appear", "0s", "--patience", "-1s", "--self", "--metrics", "x",
		"--chart", "/no/such/directory/late.svg")

	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, "13 errors in the flags")
	for _, flag := range []string{
		"--rate is -1", "--count is -2", "--duration is -3s", `--delay is "soon"`, "--value-size is 3", "--partitions is 0",
		"--replication is 0", "--targets is 1000000000", `--prefix is "a b"`, "--appear is 0s", "--patience is -1s", "--metrics and --self", "--chart is",
	} {
		require.Contains(t, r.Stderr, "\n  "+flag)
	}
	for _, args := range []string{"--rate NaN", "--rate Inf", "--rate 1e300", "--rate 0", "--delay 25h", "--delay ''", "--metrics localhost:8080 --yes"} {
		one := scheduler(t, append([]string{"bench", "--brokers", "127.0.0.1:1"}, strings.Fields(strings.ReplaceAll(args, "''", " "))...)...)
		require.Equal(t, command.ExitUsage, one.Code, "%s: %s", args, one.Stderr)
	}
}

func TestBenchDelayFlagParsesEachDistribution(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]measure.Delays{
		"30s": measure.Fixed(30 * time.Second), "fixed:0s": measure.Fixed(0), "uniform:1s..1m": measure.Uniform{Least: time.Second, Most: time.Minute},
		"exponential:10s": measure.Exponential(10 * time.Second), "instant:30s": measure.Instant(30 * time.Second),
		"bimodal:1s,1m,0.9": measure.Bimodal{Near: time.Second, Far: time.Minute, Share: 0.9}, "bimodal:1s,1m": measure.Bimodal{Near: time.Second, Far: time.Minute, Share: 0.5},
	} {
		got, err := parseDelays(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
	}
	for _, text := range []string{
		"", "x", "fixed:", "uniform:1s", "uniform:2s..1s", "uniform:1s-2s", "exponential:0s", "instant:-1s", "bimodal:1s", "bimodal:1s,2s,3s,4", "bimodal:1s,2s,1.1",
		"bimodal:1s,2s,NaN", "poisson:1s", "fixed:25h", "1s..2s",
	} {
		_, err := parseDelays(text)
		require.ErrorIs(t, err, errDelays, text)
	}
}

func TestBenchReportsViolatedGuarantees(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	r := measure.Result{
		Copy: measure.Speed{Records: 10, PerSecond: 200}, Forwards: measure.Speed{PerSecond: 150}, Partitions: 1, Targets: 2,
		Records: 10, Early: 1, EarlyMost: 7, Lost: 2, Duplicates: 3, DeadLetters: 4, RefusedReason: "LOOP: " + testcli.ControlText, BrokerStamped: true, ClockBehind: 9,
		Memory: measure.Memory{Why: "nobody " + testcli.ControlText},
	}
	require.NoError(t, printBench(&b, r))
	testcli.RequirePrintable(t, b.String())
	for _, want := range []string{
		"FAILED: 1 early, 2 lost, 3 twice, 4 refused.", "7 ms early", "First refused record: LOOP", "9 ms behind", "Memory use is unknown: nobody", "--metrics",
		"0.75 times as fast as the plain copy", "1 partition, 2 targets",
	} {
		require.Contains(t, b.String(), want)
	}
}

func TestBenchProgressShowsPhaseAndTimeLeft(t *testing.T) {
	t.Parallel()
	require.Equal(t, "[############............]  50%  writing, 5 of 10, 3s left", benchLine(measure.PhaseStatus{Phase: "writing", Done: 5, Total: 10, Left: 3 * time.Second}))
	require.Equal(t, "[########################] 100%  copying, 11 of 10", benchLine(measure.PhaseStatus{Phase: "copying", Done: 11, Total: 10, Left: -1}))
	require.Equal(t, "writing, 5 records, 2s left", benchLine(measure.PhaseStatus{Phase: "writing", Done: 5, Left: 2 * time.Second}))
	require.Equal(t, "making topics", benchLine(measure.PhaseStatus{Phase: "making topics", Left: -1}))
}

func TestBenchErrorForInvalidAddressNamesMetricsFlag(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, benchRunError(t.Context(), admin.ErrAddress, 0), "--metrics")
}
