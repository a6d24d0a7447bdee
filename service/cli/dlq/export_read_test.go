package dlq

import (
	"math"
	"runtime/debug"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestExportReadsLargeRecordsInWindows(t *testing.T) {
	backend := &fakeBackend{}
	for n := range int64(10) {
		i := anIncident(n, time.Hour)
		i.Size = windowBytes / 4
		backend.incidents = append(backend.incidents, i)
	}
	var sizes []int
	var all []deadletter.Incident

	err := new(backendFlags).eachWindow(t.Context(), backend, deadletter.Filter{}, 9, func(window []deadletter.Incident) error {
		sizes = append(sizes, len(window))
		all = append(all, window...)
		return nil
	})

	require.NoError(t, err)
	require.Equal(t, []int{4, 4, 1}, sizes)
	require.Equal(t, backend.incidents[:9], all)
}

func TestCommandHasMemoryLimitWhileItRuns(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	var limit int64
	c := &cobra.Command{RunE: func(*cobra.Command, []string) error {
		limit = debug.SetMemoryLimit(-1)
		return nil
	}}
	limitMemory(c)

	require.NoError(t, c.RunE(c, nil))

	require.Less(t, limit, int64(math.MaxInt64))
	require.EqualValues(t, int64(math.MaxInt64), debug.SetMemoryLimit(-1))
}
