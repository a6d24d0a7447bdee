package cli

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/schedules/manage"
)

func TestTriggerAndDeleteCountRunsThatWaitForPausedTarget(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	dev(t, data)
	run := func(args ...string) testcli.Result {
		return testcli.RequireOK(t, scheduler(t, append(args, "-c", filepath.Join(data, "dev-config.yaml"))...))
	}
	run("schedules", "set", "report", "--target", "orders", "--cron", "0 0 29 2 *", "-y")
	require.Regexp(t, `until it is resumed:(\n  ... \d+-02-29 00:00:00 UTC){5}`, run("schedules", "pause", "report", "--dry-run").Stdout)
	run("targets", "pause", "orders")

	require.Contains(t, run("schedules", "trigger", "report", "-y").Stdout, "the run was written\n1 run waits for a paused target")
	require.EqualValues(t, 1, testcli.Parse[manage.Plan](t, run("schedules", "delete", "report", "-y", "-o", "json")).Changes[0].Waiting)
}
