package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
)

const fiveMistakes = `kafka:
  brokers: [kafka]
  versoin: "3.9"
group:
  session_timeout: 5
memory:
  budget: 1KiB
forward:
  compression: brotli
`

func TestValidateListsEveryError(t *testing.T) {
	path := testcli.File(t, "scheduler.yaml", fiveMistakes)

	for _, args := range [][]string{{"run"}, {"config", "validate"}, {"config", "show"}, {"offsets", "show"}} {
		r := scheduler(t, append(args, "-c", path)...)

		require.Equal(t, command.ExitUsage, r.Code)
		lines := strings.Split(strings.TrimSpace(r.Stderr), "\n")
		for _, mistake := range []string{
			`kafka.brokers[0] is "kafka"`, "kafka.versoin", `group.session_timeout is "5"`,
			`memory.budget is "1KiB"`, `forward.compression is "brotli"`,
		} {
			found := 0
			for _, line := range lines {
				if strings.Contains(line, mistake) {
					require.Contains(t, line, path+":", "the place in the file")
					found++
				}
			}
			require.Equal(t, 1, found, "%s in %s", mistake, r.Stderr)
		}
	}
}

func TestDefaultConfigurationIsValid(t *testing.T) {
	path := testcli.File(t, "scheduler.yaml", testcli.RequireOK(t, scheduler(t, "config", "default")).Stdout)

	r := testcli.RequireOK(t, scheduler(t, "config", "validate", "-c", path, wildcardSources))

	require.Contains(t, r.Stdout, "is valid")
	require.Empty(t, r.Stderr)
}

func TestConfigPrefersFlagThenEnvironmentThenFile(t *testing.T) {
	path := testcli.File(t, "scheduler.yaml", "group: {id: from-file, instance_id: from-file}\nkafka: {client_id: from-file}\n")
	t.Setenv("SCHEDULER_GROUP_ID", "from-environment")
	t.Setenv("SCHEDULER_GROUP_INSTANCE_ID", "from-environment")

	r := testcli.RequireOK(t, scheduler(t, "config", "show", "-c", path, "--group-id", "from-flag"))

	require.Contains(t, r.Stdout, "  id: from-flag\n")
	require.Contains(t, r.Stdout, "  instance_id: from-environment\n")
	require.Contains(t, r.Stdout, "  client_id: from-file\n")
}

func TestConfigShowOutputLoadsBackAsTheSameConfig(t *testing.T) {
	path := testcli.File(t, "scheduler.yaml", testcli.RequireOK(t, scheduler(t, "config", "show")).Stdout)

	require.Equal(t, testcli.RequireOK(t, scheduler(t, "config", "show")).Stdout, testcli.RequireOK(t, scheduler(t, "config", "show", "-c", path)).Stdout)
}

func TestValidatePrintsWarnings(t *testing.T) {
	path := testcli.File(t, "scheduler.yaml", "sources: [{topics: ['*-delay']}, {topics: [orders-delay]}]\n")

	r := testcli.RequireOK(t, scheduler(t, "config", "validate", "-c", path))

	require.Contains(t, r.Stderr, "warning: sources[1].topics[0] (orders-delay) ")
	require.Contains(t, r.Stderr, "the first match wins")
}
