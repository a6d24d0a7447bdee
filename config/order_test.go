package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverdueOrderDefaultsToDueExceptForRetries(t *testing.T) {
	c, err := build("", []byte(`
kafka: {brokers: [a:9092]}
sources:
  - {topics: [a-delay]}
  - {topics: [b-delay], overdue_order: log}
  - {topics: [a-retry], retry: {}}
  - {topics: [b-retry], retry: {}, overdue_order: due}
  - {topics: [c.retry.30s], ladder: [30s], business_topic: c}
`), nil)
	require.NoError(t, err)
	for i, want := range []string{"due", "log", "log", "due", "log"} {
		require.Equal(t, want, c.Sources[i].OverdueOrder, "config show prints this")
		require.Equal(t, want == "due", c.Sources[i].KeepsDueOrder())
	}
}
