package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAllowDriftFlagLeavesMismatchedTopicAndSucceeds(t *testing.T) {
	t.Parallel()
	create := []string{"topics", "create", "--brokers", broker(t, "orders-delay"), "--topic", "orders", "--partitions", "3", "--replication", "1", "--yes"}
	r := scheduler(t, append(create, "--allow-drift")...)
	require.Zero(t, r.Code, r.Stdout+r.Stderr)
	require.Contains(t, r.Stdout, "created orders-dlq")
	require.NotContains(t, r.Stdout, "changed")
	require.Equal(t, 1, scheduler(t, create...).Code, "orders-delay still differs")
}
