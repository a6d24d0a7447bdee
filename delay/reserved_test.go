package delay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestIsReservedCoversAllSchedulerHeaders(t *testing.T) {
	t.Parallel()
	for _, name := range append(stringConstants(t, "Header"), "kafka_dlt-original-topic") {
		require.True(t, delay.IsReserved(name), name)
	}
	for _, name := range []string{"type", "traceparent", "delay-reason", ""} {
		require.False(t, delay.IsReserved(name), name)
	}
}
