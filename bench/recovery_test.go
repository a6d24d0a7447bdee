package main

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestLatenessIsAttributedToKillsAndEveryRepeatCounts(t *testing.T) {
	r := judgeRecovery(deliveries{
		{number: 0, due: 1000, appended: 9000}, // late before any kill
		{number: 1, due: 5000, appended: 4999}, // early
		{number: 2, due: 9400, appended: 10_200},
		{number: 2, due: 9400, appended: 9401},     // not committed before the first kill
		{number: 3, due: 10_000, appended: 10_250}, // late because of the first kill
		{number: 4, due: 15_000, appended: 15_001}, // committed long before the second kill
		{number: 4, due: 15_000, appended: 20_200},
		{number: 5, due: 19_990, appended: 21_490}, // late because of the second kill
		{number: 6, due: 10_001, appended: 10_003}, // sent by the dying process
		{number: 7, due: 10_290, appended: 10_300}, // the first on time
		{number: 8, due: 10_400, appended: 10_401},
	}, 10, []int64{10_000, 20_000})
	require.Equal(t, recoveryRun{worst: []float64{0.25, 1.5}, onTimeAfter: []float64{0.3, math.Inf(1)}, early: 1, lost: 1, repeated: 2}, r)
	require.Equal(t, faults{early: 1, missing: 3}, r.found())
}

func TestRecoveryBenchmarkUsesDefaultConsumerGroupSettings(t *testing.T) {
	c := configOf(t, "g", settings{defaultGroup: true})
	want := config.Default().Group
	want.ID = "g"
	require.Equal(t, want, c.Group)
}
