package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/setup"
)

func memoryFinding(t *testing.T, c *config.Config, limit int64) Finding {
	t.Helper()
	f := healthy()
	f.Settings.Budget = int64(c.Memory.Budget)
	f.Settings.MaxInFlight = int64(c.Memory.MaxInFlight)
	f.Settings.MemoryNeed = setup.MemoryNeed(c, 0)
	f.Settings.ScheduleMemory = setup.ScheduleMemory(c, 0)
	f.Machine.MemoryLimit = limit
	return only(t, Judge(f), IDMemory, "this machine")
}

func TestLoweredBudgetIsANoteAndOnlyALimitForNoBudgetFails(t *testing.T) {
	c := config.Default()
	require.False(t, memoryFinding(t, c, 512<<20).Note)

	lowered := memoryFinding(t, c, 256<<20)
	require.Equal(t, Pass, lowered.Severity)
	require.True(t, lowered.Note)
	require.Contains(t, lowered.Found, "lowers memory.budget from 256MiB to 100MiB")
	require.Equal(t, "for the whole budget, raise the limit to 464MiB", lowered.Do)

	tooSmall := memoryFinding(t, c, 96<<20)
	require.Equal(t, Fail, tooSmall.Severity)
	require.Equal(t, "raise the limit to 464MiB", tooSmall.Do)
}

func TestMemoryFindingNamesTheShareOfSchedules(t *testing.T) {
	c := config.Default()
	c.Schedules.Topics = []string{"orders-schedule"}

	got := memoryFinding(t, c, 512<<20)

	require.Equal(t, Fail, got.Severity)
	require.Contains(t, got.Found, "134.1MiB for schedules")
	require.Regexp(t, "raise the limit to 624MiB, or lower memory.budget to 182MiB.*schedules.max_count", got.Do)
	require.NotContains(t, memoryFinding(t, c, 300<<20).Do, "memory.budget", "a budget below memory.max_in_flight")
	require.Equal(t, Pass, memoryFinding(t, c, 624<<20).Severity)
}
