package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMisplacedKeysWarnOnlyIfCancelsCannotBeRepaired(t *testing.T) {
	for _, tc := range []struct {
		operation, timestamp, fix string
	}{
		{opWrite, "LogAppendTime", ""},
		{"READ", "LogAppendTime", "grant the scheduler WRITE"},
		{opWrite, "CreateTime", "set message.timestamp.type=LogAppendTime"},
	} {
		var j judge
		j.placement(&Source{Misplaced: "the topic grew to 6 partitions", Topic: Topic{
			Name: "a-delay", Rights: Rights{Known: true, Operations: []string{tc.operation}}, Configs: map[string]string{keyTimestamp: tc.timestamp},
		}})
		if tc.fix == "" {
			require.Empty(t, j.findings)
			continue
		}
		require.Len(t, j.findings, 1)
		require.Contains(t, j.findings[0].Do, tc.fix)
	}
}
