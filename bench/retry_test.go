package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
)

func TestFailuresAskForTheRetriesThatAreMeasured(t *testing.T) {
	f := failures{born: "payments", stages: 5}
	parser := delay.NewParser("payments-retry", &delay.Rules{Retry: true, MaxDelay: time.Hour})
	for i, made := range f.make(7, 5) {
		rec := asRead(made)
		request, refusal := parser.Parse(rec)
		require.Nil(t, refusal)
		require.Equal(t, "payments-bench-redelivery", request.Target)
		require.Equal(t, f.stage(7+i), int(request.Attempt))
		require.False(t, request.HasDue, "the policy decides")
		n, err := numberOf(rec, 100)
		require.NoError(t, err)
		require.Equal(t, 7+i, n)
	}
	_, err := numberOf(asRead(f.make(100, 1)[0]), 100)
	require.ErrorContains(t, err, "not written by this run")
}

func TestStagesFitIntoTheMostThatARecordWaits(t *testing.T) {
	for most, want := range map[time.Duration]int{time.Second: 1, 3 * time.Second: 1, 4 * time.Second: 2, time.Minute: 5, time.Hour: 5} {
		require.Equal(t, want, stagesWithin(time.Second, most), "%v", most)
	}
}

func TestRetrySourceIsConfiguredAsTheRecordsNeedIt(t *testing.T) {
	p := process{dir: t.TempDir(), name: "a", source: "a-retry", brokers: []string{"a:1"}, budget: budget, listen: "127.0.0.1:1", retry: "{initial: 2s}"}
	require.NoError(t, writeConfig(&p))
	c, err := config.Load(p.file("yaml"), nil)
	require.NoError(t, err)
	require.Equal(t, 2*time.Second, c.Sources[0].Retry.Initial)
	require.Equal(t, retriesMost, c.Sources[0].Retry.MaxAttempts)
}
