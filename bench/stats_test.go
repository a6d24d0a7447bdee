package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

func TestPercentileUsesNearestRank(t *testing.T) {
	hundred := make([]int64, 100)
	for i := range hundred {
		hundred[i] = int64(100 - i) // descending, so they need sorting
	}
	for _, c := range []struct {
		values []int64
		p      int
		want   int64
	}{
		{hundred, 50, 50},
		{hundred, 99, 99},
		{hundred, 100, 100},
		{hundred, 1, 1},
		{hundred, 0, 1},
		{[]int64{7}, 50, 7},
		{[]int64{7}, 99, 7},
		{[]int64{3, 1}, 50, 1},
		{[]int64{3, 1}, 99, 3},
		{nil, 99, 0},
	} {
		require.Equal(t, c.want, percentile(c.values, c.p), "p%d of %d values", c.p, len(c.values))
	}
	require.Equal(t, int64(100), hundred[0], "the values are left as they were")
}

func TestMedianOfEvenCountIsLowerMiddleValue(t *testing.T) {
	require.InDelta(t, 2.0, median([]float64{3, 1, 2}), 0)
	require.InDelta(t, 1.0, median([]float64{3, 1}), 0)
	require.InDelta(t, 0.0, median[float64](nil), 0)
}

func TestPercentilesOfNoValuesAreZero(t *testing.T) {
	require.Zero(t, spreadOf[int64](nil))
	require.Equal(t, spread{P50: 2, P99: 3, Max: 3}, spreadOf([]int64{3, 2, 1}))
}

func TestEarlyAndMissingRecordsAreCounted(t *testing.T) {
	d := deliveries{{due: 1000, appended: 1005}, {due: 1000, appended: 999}, {due: 1000, appended: 1000}, {due: 1000, appended: 1200}}
	first, last := d.appendSpan()
	require.Equal(t, []int64{999, 1200}, []int64{first.UnixMilli(), last.UnixMilli()})
	require.Equal(t, faults{early: 1}, d.faults(4))
	require.Equal(t, faults{early: 1, missing: 2}, d.faults(6))
	require.Equal(t, int64(200), percentile(d.lateness(), 99))
}

func TestMeasurementGivesRecordsPerSecondAndCPUPerRecord(t *testing.T) {
	p := transfer{records: 1000, took: 2 * time.Second, cpu: 500 * time.Millisecond}
	require.InDelta(t, 500.0, p.rate(), 0)
	require.InDelta(t, 500.0, p.cpuPerRecord(), 0)
}

func TestCPUAndMemoryUsageAreReadFromProc(t *testing.T) {
	status := "Name:\tscheduler\nVmPeak:\t  900 kB\nVmHWM:\t  300 kB\nVmRSS:\t  200 kB\nThreads:\t9\n"
	stat := "4711 (a (b) c) S 1 2 3 4 5 6 7 8 9 10 150 25 0 0 20 0 9" + strings.Repeat(" 0", 32)
	read := func(status, stat string) (usage, error) {
		fs, err := procfs.NewFS(fakeProc(t, map[string]string{"4711/status": status, "4711/stat": stat}))
		require.NoError(t, err)
		p, err := fs.Proc(4711)
		require.NoError(t, err)
		return readUsage(p)
	}

	u, err := read(status, stat)

	require.NoError(t, err)
	require.Equal(t, usage{resident: 200 << 10, peak: 300 << 10, cpu: 1750 * time.Millisecond}, u)

	_, err = read("Name:\tx\n", stat)
	require.ErrorContains(t, err, "VmRSS")
	_, err = read(status, "4711 (x) S 1 2")
	require.ErrorContains(t, err, "read the CPU time")
}

func TestRatioOfTwoBenchmarksIsMedianOfPerRunRatios(t *testing.T) {
	require.InDelta(t, 0.8, ratio([]float64{80, 60, 10}, []float64{100, 40, 50}), 1e-9)
}

// fakeProc writes files to a directory that stands in for /proc.
func fakeProc(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	return root
}
