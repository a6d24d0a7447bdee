package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestGeneratedRetryRecordsAreValid(t *testing.T) {
	f := failures{topic: "payments", stages: 5}
	parser := delay.NewParser("payments-retry", &delay.Rules{Retry: true, MaxDelay: time.Hour})
	for i, made := range withHeaders(f.headers)(7, 5) {
		rec := asRead(made)
		request, refusal := parser.Parse(rec)
		require.Nil(t, refusal)
		require.Equal(t, "payments-bench-redelivery", request.Target)
		require.Equal(t, f.retryCount(7+i), int(request.Attempt))
		require.False(t, request.HasDue, "the policy decides")
		n, err := numberOf(rec.Key)
		require.NoError(t, err)
		require.Equal(t, 7+i, n)
	}
	_, err := numberOf([]byte("order-1"))
	require.ErrorContains(t, err, "not written by this run")
}

func TestGeneratedRetriesHaveNoBackoffAboveGivenMaximum(t *testing.T) {
	for most, want := range map[time.Duration]int{time.Second: 1, 3 * time.Second: 1, 4 * time.Second: 2, time.Minute: 5, time.Hour: 5} {
		require.Equal(t, want, stagesWithin(time.Second, most), "%v", most)
	}
}

func TestGeneratedSchedulerConfigHasGivenRetryPolicy(t *testing.T) {
	c := configOf(t, "a-retry", settings{retry: "{initial: 2s}"})
	require.Equal(t, 2*time.Second, c.Sources[0].Retry.Initial)
	require.Equal(t, maxAttempts, c.Sources[0].Retry.MaxAttempts)
}
