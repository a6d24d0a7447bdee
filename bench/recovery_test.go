package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestRecoveryChargesLatenessAndDuplicatesToTheirKill(t *testing.T) {
	r := judgeRecovery(map[string]delivery{
		"before any kill":   {due: 1000, first: 9000, copies: 1},
		"early":             {due: 5000, first: 4999, copies: 1},
		"not committed":     {due: 9400, first: 9401, copies: 2},
		"late by the first": {due: 10_000, first: 10_250, copies: 1},
		"committed":         {due: 15_000, first: 15_001, copies: 2},
		"late by the last":  {due: 19_990, first: 21_490, copies: 1},
	}, 7, []int64{10_000, 20_000}, time.Second)
	require.Equal(t, recoveryRun{worst: []float64{0.25, 1.5}, early: 1, lost: 1, repeated: 2, outside: 1}, r)
}

func TestRecoveryRunsWithTheDefaultGroupSettings(t *testing.T) {
	p := process{dir: t.TempDir(), name: "g", source: "a-delay", brokers: []string{"a:1"}, budget: budget, listen: "127.0.0.1:1", defaultGroup: true}
	require.NoError(t, writeConfig(&p))
	c, err := config.Load(p.file("yaml"), nil)
	require.NoError(t, err)
	want := config.Default().Group
	want.ID = "g"
	require.Equal(t, want, c.Group)
}
