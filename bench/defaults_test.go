package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/admin/configinit"
)

// withRunsOfDefaults returns the published results, with invented runs of the measurements in defaults.go and init.go, and of restart-large.
func withRunsOfDefaults(t *testing.T) results {
	t.Helper()
	b := &bench{report: reportOf("Monday")}
	as := func(measurement string, report func()) {
		first := len(b.report.Figures)
		report()
		for i := first; i < len(b.report.Figures); i++ {
			b.report.Figures[i].Measurement = measurement
		}
	}
	taking := func(took float64) []outageRun { return []outageRun{{backlogRun{seconds: took}, 10}} }
	as("outage-orders", func() {
		b.reportOutage("outage, due order", defaults, taking(42))
		b.reportOutage("outage, log order", settings{logOrder: true}, taking(15))
	})
	as("config-init", func() {
		b.reportInitTraffic([]burstRun{{transfer: transfer{records: 300_000, took: 1e9}}}, []windowRun{{p50: 11, p99: 21}})
		b.reportOutage("config init, outage", defaults, taking(33))
	})
	s := builds{b, b}
	burst := func(took time.Duration) []burstRun {
		moved := transfer{records: 1_000_000, took: took, cpu: took}
		return []burstRun{{transfer: moved, own: moved}}
	}
	as("init-burst", func() { s.reportInitBurst(false, burst(2*time.Second), burst(3*time.Second)) })
	as("init-exactly-once", func() { s.reportInitBurst(true, burst(2*time.Second), burst(3*time.Second)) })
	as("init-outage", func() { s.reportInitOutage([]outageRun{{backlogRun{seconds: 10, first: 4}, 4}}, taking(20)) })
	as("restart-large", func() { b.reportRestartPeak("10 M pending", 400<<20) })
	return published(t).with(b.report)
}

func TestHeadlineGivesTheFiguresOfConfigInit(t *testing.T) {
	headline := withRunsOfDefaults(t).render("headline.md")

	require.Regexp(t, `(?s)config init.* 300,000 records/s.* 11 ms.* 21 ms.* 33 s.* 3\.3 times`, headline)
}

func TestPageGivesDueOrderBeforeLogOrder(t *testing.T) {
	page := withRunsOfDefaults(t).render("benchmarks.md")

	require.Contains(t, page, "a peak of 400 MiB")
	require.Regexp(t, `(?s)\| 42 s \| 4\.2 \|.*\| 33 s \| 3\.3 \|.*\| 15 s \| 1\.5 \|`, page)
}

func TestSidecarRowsAreJudgedAndShown(t *testing.T) {
	all := withRunsOfDefaults(t)

	require.True(t, *all.figure("sidecar's burst: throughput / earlier build").Held)
	require.False(t, *all.figure("sidecar's exactly-once burst: throughput / earlier build").Held, "it must gain more")
	require.Contains(t, all.render("benchmarks.md"), "| Outage: time, against a plain copy | 2.50 (10.00 s against 4.00 s)")
}

func TestInputFlagRejectsUnknownVariant(t *testing.T) {
	o, err := parse([]string{"-input", "named,partitions"}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, input{named: true, partitions: 200}, o.input)

	_, err = parse([]string{"-input", "zipped"}, io.Discard)
	require.ErrorContains(t, err, `unknown variant "zipped": choose from compressed`)
}

func TestHeadlineRunsUseDefaults(t *testing.T) {
	c := configOf(t, "a-delay", defaults)

	require.Equal(t, config.Default().Memory, c.Memory)
	require.Equal(t, config.Default().Forward, c.Forward)
	require.Empty(t, c.Group.InstanceID)
}

func TestInitSettingsAreThoseOfConfigInit(t *testing.T) {
	text, err := configinit.File(configinit.Options{Brokers: []string{"a:1"}, Topics: []string{"a"}})
	require.NoError(t, err)
	b := &bench{dir: t.TempDir()}
	file := filepath.Join(b.dir, "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	want, err := config.Load(file, nil)
	require.NoError(t, err)

	got := configOf(t, "a-delay", b.initSettings())

	require.NotEmpty(t, want.Memory.CacheDir)
	want.Memory.CacheDir = got.Memory.CacheDir
	require.Equal(t, want.Memory, got.Memory)
	require.Equal(t, want.Forward, got.Forward)
}
