package setup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestFetchSizeFollowsBudget(t *testing.T) {
	for budgetMiB, wantMiB := range map[config.Bytes]struct{ read, refetch int32 }{8: {1, 1}, 32: {1, 4}, 64: {2, 4}, 256: {8, 4}, 4096: {16, 16}} {
		var c config.Config
		c.Memory.Budget = budgetMiB << 20
		response, partition := FetchBytes(&c)
		require.Equal(t, wantMiB.read<<20, response, "a budget of %d MiB", budgetMiB)
		require.Equal(t, wantMiB.refetch<<20, RefetchBytes(&c), "a budget of %d MiB", budgetMiB)
		require.EqualValues(t, 1<<20, partition)
	}
}

func TestMemoryNeedCountsEachSchedulePartition(t *testing.T) {
	c := config.Default()
	without := MemoryNeed(c, 0)
	c.Schedules = config.Schedules{Topics: []string{"a-schedule", "b-schedule"}, MaxCount: 1_000_000, MaxBytes: 100 << 20}

	require.EqualValues(t, 32<<20+2*(100<<20+400_000_000), MemoryNeed(c, 0)-without)
	require.EqualValues(t, 32<<20+5*(100<<20+400_000_000), MemoryNeed(c, 5)-without)
}

func TestOnlyTheMemoryForSchedulesYieldsToTheContainer(t *testing.T) {
	c := config.Default()
	without := MemoryNeed(c, 0)
	c.Schedules.Topics = []string{"orders-schedule"}

	require.Equal(t, MemoryNeed(c, 0), MemoryWithin(c, 0, 0))
	require.Equal(t, MemoryNeed(c, 0), MemoryWithin(c, 0, ContainerLimit(MemoryNeed(c, 0))))
	require.EqualValues(t, 500<<20, MemoryWithin(c, 0, 550<<20))
	require.Equal(t, without, MemoryWithin(c, 0, 64<<20))
	require.Equal(t, without, MemoryWithin(c, 12, 64<<20))
}

func TestBudgetIsLoweredToFitTheContainer(t *testing.T) {
	for name, tt := range map[string]struct {
		limit, budget, inFlight config.Bytes // MiB
		dlq, schedules          bool
	}{
		"no limit":                      {limit: 0, budget: 293, inFlight: 32},
		"the chart":                     {limit: 560, budget: 293, inFlight: 32},
		"the chart with DLQ service":    {limit: 560, budget: 293, inFlight: 32, dlq: true},
		"schedules do not count":        {limit: 560, budget: 293, inFlight: 32, schedules: true},
		"too small":                     {limit: 400, budget: 209, inFlight: 32},
		"too small, with schedules":     {limit: 400, budget: 209, inFlight: 32, schedules: true},
		"too small, with DLQ service":   {limit: 400, budget: 129, inFlight: 32, dlq: true},
		"small, with DLQ service":       {limit: 224, budget: 30, inFlight: 30, dlq: true},
		"too small for max_in_flight":   {limit: 128, budget: 16, inFlight: 16},
		"too small for the least valid": {limit: 64, budget: 8, inFlight: 8},
	} {
		c := config.Default()
		c.Memory.Budget = 293 << 20
		c.DeadLetters.Enabled = tt.dlq
		if tt.schedules {
			c.Schedules.Topics = []string{"orders-schedule"}
		}
		got := FitContainer(c, int64(tt.limit<<20))
		require.Equal(t, tt.budget<<20, got.Memory.Budget, name)
		require.Equal(t, tt.inFlight<<20, got.Memory.MaxInFlight, name)
		require.NoError(t, got.Validate(), name)
		require.Equal(t, Announcement(c), Announcement(got), "members with other limits must not seem to differ: %s", name)
		require.Same(t, got, FitContainer(got, int64(tt.limit<<20)), name)
	}
}
