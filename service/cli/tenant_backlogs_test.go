package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
)

func TestTenantBacklogsEndWithQuotedPauseCommand(t *testing.T) {
	format := func(backlogs ...status.TenantBacklog) string {
		var text strings.Builder
		require.NoError(t, printTenantBacklogs(&text, backlogs, pending.CommandLine{Program: "scheduler", Flags: []string{"-c", "my.yaml"}}))
		return text.String()
	}
	require.Equal(t, `
TENANT                 STATE                 DUE
hooks (no tenant)      waits for the target  9,000
hooks/acme             paused                800
'hooks/$(it'\''s) 5%'  limited to 10/s       >= 70
to pause one: scheduler targets pause -c my.yaml 'hooks/$(it'\''s) 5%'
`, format(
		status.TenantBacklog{Target: "hooks", Waiting: 9000},
		status.TenantBacklog{Target: "hooks", Tenant: "acme", Waiting: 800, Paused: true},
		status.TenantBacklog{Target: "hooks", Tenant: "$(it's) 5%", Waiting: 70, AtLeast: true, Limit: "10/s"},
	))

	masked := format(status.TenantBacklog{Target: "hooks", Tenant: "***", Hidden: true, Waiting: 1})
	require.Contains(t, masked, "hooks/*** (masked)")
	require.NotContains(t, masked, "pause")
	require.Empty(t, format())
}
