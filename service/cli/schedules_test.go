package cli

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/schedules/manage"
)

func devSchedules(t *testing.T) (run func(args ...string) testcli.Result, brokers string) {
	t.Helper()
	data := t.TempDir()
	_, brokers, _ = dev(t, data)
	return func(args ...string) testcli.Result {
		return scheduler(t, append([]string{"schedules", "-c", filepath.Join(data, "dev-config.yaml")}, args...)...)
	}, brokers
}

func TestRecurringScheduleDeliversRecords(t *testing.T) {
	t.Parallel()
	run, brokers := devSchedules(t)
	testcli.RequireOK(t, run("set", "tick", "hello", "--target", "orders", "--every", "1s", "--header", "trace=abc", "-y"))

	r := readUntil(t, brokers, "orders", func(*kgo.Record) bool { return true })
	require.Equal(t, []string{"tick", "hello", "abc", ""}, []string{string(r.Key), string(r.Value), header(r, "trace"), header(r, "delay-change")})
	first, err := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		return testcli.Parse[manage.Listing](t, run("list", "-o", "json")).Schedules[0].LastRun.UnixMilli() >= first
	}, testTimeout, 200*time.Millisecond)
}

func TestScheduleCommandsPreviewAndWriteOnlyIfConfirmed(t *testing.T) {
	t.Parallel()
	run, brokers := devSchedules(t)
	file := testcli.File(t, "s.yaml", `schedules: [{name: report, target: orders, cron: "30 2 * * *", zone: Europe/Berlin, start: 2090-03-25}]`)
	unconfirmed := run("apply", "-f", file)
	require.Equal(t, command.ExitUsage, unconfirmed.Code)
	require.Contains(t, unconfirmed.Stdout, "Sun 2090-03-26 03:00:00 CEST   Sun 2090-03-26 01:00:00 UTC")
	require.Contains(t, run("apply", "-f", file, "-y", "--dry-run").Stdout, "nothing was written")
	require.True(t, testcli.Parse[manage.Plan](t, run("apply", "-f", file, "-y", "-o", "json")).Written)
	require.Contains(t, testcli.RequireOK(t, run("apply", "-f", file)).Stdout, "0 changes, 1 unchanged")

	empty := testcli.File(t, "empty.yaml", "# nothing\n")
	for _, path := range []string{empty, empty + ".missing"} {
		require.Equal(t, command.ExitUsage, run("apply", "-f", path, "--prune", "-y").Code)
	}
	testcli.RequireOK(t, run("trigger", "report", "-y", "--by", "ann"))
	require.Equal(t, "report", string(readUntil(t, brokers, "orders", func(*kgo.Record) bool { return true }).Key))
	testcli.RequireOK(t, run("pause", "report", "-y", "--by", "ann", "--reason", testcli.ControlText[:12]))
	shown := testcli.RequireOK(t, run("show", "report")).Stdout
	require.Contains(t, shown, "by ann")
	testcli.RequirePrintable(t, shown)
	require.Contains(t, run("set", "report", "--header", "a=1", "--header", "b=2", "--start", "", "-y").Stdout, "CET -> (none)")
	require.Contains(t, run("set", "report", "--remove-header", "a", "-y").Stdout, "headers: a=1 -> (none)")
	require.Contains(t, run("set", "report", "--header", "", "--header", "c=3", "-y").Stdout, "headers: b=2 -> c=3")
	require.Contains(t, run("apply", "-f", empty, "--prune", "--allow-empty", "-y").Stdout, "the prune leaves 1 schedule from the file s.yaml: report")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.Contains(t, run("apply", "-f", file, "--prune", "--allow-empty", "-y").Stdout, "delete report")
	require.Equal(t, "no schedules\n", run("list").Stdout)
}

func TestF86StatusAndCheckNameInvalidAndSuspectSchedules(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	_, brokers, _ := dev(t, data)
	file := filepath.Join(data, "dev-config.yaml")
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers))
	require.NoError(t, err)
	defer client.Close()
	produce := func(name, cron, zone string) {
		headers := []kgo.RecordHeader{{Key: "target-topic", Value: []byte("orders")}, {Key: "schedule-cron", Value: []byte(cron)}, {Key: "schedule-zone", Value: []byte(zone)}}
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders-schedule", Key: []byte(name), Value: []byte{}, Headers: headers}).FirstErr())
	}
	produce("report", "@daily", "Europe/Munich")
	produce("backup", "0 23 * * *", "UTC")
	produce("backup", "0 24 * * *", "UTC")
	produce("invoices", "0 12 * * ? *", "UTC")

	var status testcli.Result
	require.Eventually(t, func() bool {
		status = scheduler(t, "status", "-c", file)
		return strings.Contains(status.Stdout, "schedule_invalid") && strings.Contains(status.Stdout, "schedule_suspect")
	}, testTimeout, 200*time.Millisecond)
	require.Equal(t, 1, status.Code)
	for _, out := range []string{status.Stdout, scheduler(t, "check", "-c", file).Stdout} {
		text := strings.Join(strings.Fields(out), " ")
		require.Contains(t, text, `the schedule report has no runs: time zone "Europe/Munich" is unknown`)
		require.Regexp(t, `the schedule backup keeps its last valid version, because its change of .* was refused: cron expression "0 24 \* \* \*"`, text)
		require.Contains(t, text, "the schedule invoices runs at minute 12 of every hour")
		require.Contains(t, text, `write "0 12 * * *"`)
	}
}

func TestF84DeleteAndPauseSayHowManyDelayedRunsRemain(t *testing.T) {
	t.Parallel()
	run, brokers := devSchedules(t)
	testcli.RequireOK(t, run("set", "late", "--target", "orders", "--every", "1s", "--jitter", "240h", "-y"))
	readUntil(t, brokers, "orders-delay", func(r *kgo.Record) bool { return string(r.Key) == "late" })
	require.Contains(t, testcli.RequireOK(t, run("pause", "late", "-y")).Stdout, "still sent, because of jitter")

	remaining := testcli.Parse[manage.Plan](t, run("delete", "late", "-y", "-o", "json")).Changes[0].Remaining
	require.NotNil(t, remaining)
	require.Positive(t, remaining.Runs)
	due, err := strconv.ParseInt(header(readUntil(t, brokers, "orders-delay", func(*kgo.Record) bool { return true }), "deliver-at"), 10, 64)
	require.NoError(t, err)
	require.LessOrEqual(t, due, remaining.Until.UnixMilli())
}
