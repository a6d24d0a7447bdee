package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func example() *report {
	r := &report{
		Machine: machine{
			Date: "2026-01-02 03:04:05 UTC", Commit: "0123456789ab", Cores: 2, CPU: "A CPU", Memory: "24 GiB",
			Load: "0.10", Go: "go1.26.0", Kafka: "4.4.0", CopyRate: 500_000, Probed: true, IdleP50: 1, IdleP99: 2,
		},
		Command: "go run ./bench -n 1000", Records: 1000,
	}
	r.judge(goal{must: 0.5, aim: 0.9, atLeast: true}, figure{
		Name: "burst", Value: 0.75, Text: "0.75 (300/s against 400/s)",
		Note: "What it is.", Runs: []float64{300, 310.4, 290}, Baseline: []float64{1.234, 400, 390},
	})
	r.add(figure{Name: "first append", Value: 3, Unit: "ms", Text: "3 ms", Note: "When it came."})
	return r
}

func TestResultTableShowsWhetherEachRequirementIsMet(t *testing.T) {
	r := example()
	r.zero("early", 2)
	var b bytes.Buffer

	require.NoError(t, r.table(&b))

	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	require.Equal(t, "1000 records, Kafka 4.4.0, 2 cores (A CPU), 24 GiB, load before 0.10, go1.26.0, commit 0123456789ab", lines[0])
	require.Equal(t, []string{
		"figure        value                       requirement  goal",
		"burst         0.75 (300/s against 400/s)  >= 0.5       >= 0.9  pass",
		"early         2                           0                    MISSED",
		"first append  3 ms",
		"",
		"Plain copy: 500000/s. Idle probe: p50 1 ms, p99 2 ms. All requirements are enforced.",
	}, trimmed(lines[2:]))
}

func trimmed(lines []string) []string {
	var out []string
	for _, l := range lines {
		out = append(out, strings.TrimRight(l, " "))
	}
	return out
}

func TestOneEarlyDeliveryFailsBenchmark(t *testing.T) {
	r := example()
	require.False(t, r.missed())
	r.zero("early", 0)
	require.False(t, r.missed())
	r.zero("early", 1)
	require.True(t, r.missed())
}

func TestBenchmarkResultsAreUnchangedByJSONRoundTrip(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, writeJSON(&b, example()))

	var back report
	require.NoError(t, json.Unmarshal(b.Bytes(), &back))
	require.Equal(t, example(), &back)
	require.Contains(t, b.String(), `">= 0.5"`)
	require.NotContains(t, b.String(), `"held": null`, "a figure without a must has no verdict")
}

func TestMachineDescriptionHasGoVersionGitCommitAndCores(t *testing.T) {
	m := describeMachine(t.Context())
	require.NotEmpty(t, m.Go)
	require.NotEmpty(t, m.Commit)
	require.NotEmpty(t, m.Release)
	require.Positive(t, m.Cores)
}
