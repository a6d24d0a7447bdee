package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPercentileInterpolatesWithinMillisecond(t *testing.T) {
	var ms []int64
	for us := range int64(5000) { // evenly spread over 0 to 5 ms
		ms = append(ms, us/1000)
	}
	require.InDelta(t, 2.5, interpolated(ms, 50), 1e-9)
	require.InDelta(t, 4.95, interpolated(ms, 99), 1e-9)
	require.InDelta(t, 2.0/3, interpolated([]int64{0, 70, 0, 0}, 50), 1e-9)
	require.InDelta(t, 71, interpolated([]int64{0, 70, 0, 0}, 100), 1e-9)
	require.Zero(t, interpolated(nil, 50))
}

func TestRandomDueTimesHaveRequestedRateAndRange(t *testing.T) {
	instants := randomInstants(time.UnixMilli(5000), 2*time.Second, 100)
	require.Len(t, instants, 200)
	require.True(t, slices.IsSorted(instants))
	require.GreaterOrEqual(t, instants[0], int64(5000))
	require.Less(t, instants[199], int64(7000))
}

func TestLatenessIsReportedRelativeToPlainKafkaProduce(t *testing.T) {
	b := &bench{report: new(report), o: options{rate: 10_000}}
	forwarded := []windowRun{{p50: 1, p99: 8, consumed: 5}, {p50: 9, p99: 40, consumed: 5}, {p50: 2, p99: 4, consumed: 5}}
	plain := []windowRun{{p50: 0.75, p99: 2, consumed: 4}, {p50: 8.5, p99: 10, consumed: 4}, {p50: 0.5, p99: 4, consumed: 4}}
	b.reportSteady(lowRate, forwarded, plain)
	b.reportSteady(10_000, forwarded, plain)
	got := map[string]string{}
	for _, f := range b.report.Figures {
		if f.Held != nil && !f.Always {
			got[f.Name] = plainNumber(f.Value) + " " + f.verdict()
		}
	}
	require.Equal(t, map[string]string{
		"steady 100/s: p50 lateness above plain appends":                "0.5 pass, goal met",
		"steady 100/s: p50 lateness above plain appends, at a consumer": "1 pass",
		"steady 10 k/s: p50 lateness above plain appends":               "0.5 pass, goal met",
		"steady 10 k/s: p99 lateness / plain appends":                   "4 MISSED",
	}, got)
}
