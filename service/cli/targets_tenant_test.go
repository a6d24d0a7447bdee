package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/tenant"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/targets"
)

func TestTenantIsPausedIndependentlyOfItsTarget(t *testing.T) {
	t.Parallel()
	file := testcli.File(t, "s.yaml", "kafka: {brokers: ["+broker(t, "hooks", "hooks-delay")+"]}\ntargets: {tenant_header: tenant}")
	run := func(args ...string) testcli.Result {
		return scheduler(t, append(append([]string{"targets"}, args...), "-c", file)...)
	}
	ok := func(args ...string) testcli.Result { return testcli.RequireOK(t, run(args...)) }
	const odd = "eu/Zoë & Co 100%?"
	long := strings.Repeat("x", 300)
	require.Contains(t, ok("resume", "hooks/acme").Stdout, "hooks/acme is not paused")
	require.Contains(t, ok("pause", "hooks/"+odd, "--reason", "unpaid").Stdout, "hooks/"+odd+" is paused")
	require.Contains(t, ok("pause", "hooks/"+odd).Stdout, "has been paused since")
	require.Regexp(t, `(?s)hooks +active.*'hooks/eu/Zoë & Co 100%\?' .* unpaid`, ok("list").Stdout)
	require.Contains(t, ok("list", "-o", "csv").Stdout, "\nhooks/"+odd+",paused,")

	ok("pause", "hooks")
	require.Contains(t, ok("pause", "hooks/"+long).Stdout, "hooks/"+tenant.Name([]byte(long))+" is paused")
	require.Contains(t, ok("resume", "hooks/"+tenant.Name([]byte(long))).Stderr, "the whole target stays paused")
	require.Contains(t, ok("resume", "hooks").Stderr, "hooks still has 1 paused tenant")

	for name, fix := range map[string]string{
		"hooks/":                        "name only hooks",
		"hooks/*":                       "name only hooks",
		"hooks-billing-redelivery/acme": "name the tenant of hooks",
		"hooks-delay/acme":              "no source may send to hooks-delay",
	} {
		refused := run("pause", name)
		require.Equal(t, command.ExitUsage, refused.Code, name)
		require.Contains(t, refused.Stderr, fix)
	}

	const mask = "dead_letters.mask=[tenant]"
	for _, args := range [][]string{{"list"}, {"list", "-o", "json"}, {"list", "-o", "csv"}, {"pause", "hooks/" + odd}} {
		out := ok(append(args, "--set", mask)...).Stdout
		require.Contains(t, out, tenant.Hidden)
		require.NotContains(t, out, "Zo")
	}

	const noHeader = "targets.tenant_header="
	require.Contains(t, run("pause", "hooks/acme", "--set", noHeader).Stderr, "set targets.tenant_header")
	require.Contains(t, ok("resume", "hooks/"+odd, "--set", noHeader).Stdout, "is resumed")
	require.Empty(t, testcli.Parse[targets.List](t, run("list", "-o", "json")).PausedTenants)
}
