package delay_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestIsReservedCoversAllSchedulerHeaders(t *testing.T) {
	t.Parallel()
	schedules := stringConstants(t, "HeaderSchedule") // They mean something only in a schedule topic.
	names := slices.DeleteFunc(stringConstants(t, "Header"), func(name string) bool { return slices.Contains(schedules, name) })
	for _, name := range append(names, "kafka_dlt-original-topic") {
		require.True(t, delay.IsReserved(name), name)
	}
	for _, name := range []string{"type", "traceparent", "delay-reason", ""} {
		require.False(t, delay.IsReserved(name), name)
	}
}
