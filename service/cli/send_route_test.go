package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func TestSendChoosesPartitionByPartitionerFlag(t *testing.T) {
	t.Parallel()
	send := []string{"send", "--brokers", broker(t, "a-delay"), "--topic", "a-delay", "--key", "order-1", "--cancel", "n", "-o", "json", "--partitioner"}
	for name, want := range map[string]int32{"murmur2": 0, "CRC32": 1} {
		r := testcli.RequireOK(t, scheduler(t, append(send, name)...))
		require.Equal(t, want, testcli.Parse[admin.SendResult](t, r).Records[0].Partition, name)
		require.Empty(t, r.Stderr, "nothing was searched")
	}
	r := scheduler(t, append(send, "original")...)
	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, `--partitioner is "original", must be one of murmur2, crc32, fnv1a`)
}
