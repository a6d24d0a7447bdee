package main

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadsAreMergedIntoPage(t *testing.T) {
	all := published(t)
	w := readsRows[2]
	w.roundTrip = networkRoundTrip
	for _, fetched := range []float64{140, 11} {
		b := &bench{report: reportOf("Monday")}
		b.reportFetched(w, fetched, 10)
		b.reportReadsTiming(w, deliveries{{due: 100, appended: 130}})
		for i := range b.report.Figures {
			b.report.Figures[i].Measurement = w.name()
		}
		all = all.with(b.report)
		w.cache = true
	}
	require.Contains(t, all.render("benchmarks.md"), "| 500 k scattered, 5ms | 1 min | 32 MiB | 14.0 times (p99 lateness 30 ms) | 1.1 times (p99 lateness 30 ms) |")
}

func TestHeadlineShowsLatestBacklogAndTimerFigures(t *testing.T) {
	latest := reportOf("Monday")
	latest.Figures = []figure{
		{Name: "1500 k overdue, 5ms: time to deliver / plain copy", Value: 3.14},
		{Name: "isolation-link" + addedLateness, Value: 321},
	}
	require.Regexp(t, `\n- After an outage.* 3\.1 times .*\n- .* 321 ms `, published(t).with(latest).render("headline.md"))
}

func TestBacklogIsJudgedAgainstPlainCopy(t *testing.T) {
	w := readsRow{id: "overdue", copies: 2, roundTrip: networkRoundTrip}
	for took, missed := range map[time.Duration]bool{19 * time.Second: false, 21 * time.Second: true} {
		b := &bench{report: reportOf("Monday")}
		b.reportBacklogTime(w, took, 10*time.Second)
		require.Equal(t, missed, b.report.missed(), took)
	}
}

func TestScaledReadsAreNotPublished(t *testing.T) {
	o, err := parse([]string{"-write", "-only", "reads", "-reads-scale", "0.5"}, io.Discard)
	require.NoError(t, err)
	require.False(t, o.write)
	require.Contains(t, o.only, "reads-5m-cache-5ms")
	require.NotContains(t, o.only, "reads-5m")
}
