package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cluster/preflight"
)

const withSchedules = "--set=schedules.topics=[*-schedule]"

// scheduleFindings runs check and returns its findings about a schedule topic or pattern, one to a line.
func scheduleFindings(t *testing.T, brokers, subject string) string {
	t.Helper()
	var lines []string
	for _, f := range testcli.Parse[[]preflight.Finding](t, scheduler(t, "check", "-o", "json", brokers, withSchedules)) {
		if f.ID == preflight.IDSchedules && f.Subject == subject {
			lines = append(lines, string(f.Severity)+": "+f.Found)
		}
	}
	return strings.Join(lines, "\n")
}

func TestTopicsCommandCreatesTopicForRecurringSchedules(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t)
	create := []string{"topics", "create", brokers, wildcardSources, "--topic=orders", "--partitions=3", "--replication=1", "--yes"}
	require.NotContains(t, testcli.RequireOK(t, scheduler(t, create...)).Stdout, "orders-schedule")
	require.Contains(t, scheduleFindings(t, brokers, "schedules.topics[0]"), "warn: no topic matches")

	require.Contains(t, testcli.RequireOK(t, scheduler(t, append(create, withSchedules)...)).Stdout, "created orders-schedule")
	require.Equal(t, "pass: the schedule topic is compacted and has broker timestamps", scheduleFindings(t, brokers, "orders-schedule"))
}

func TestCheckReportsMisconfiguredScheduleTopic(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "orders-schedule")
	found := scheduleFindings(t, brokers, "orders-schedule")
	require.Contains(t, found, "fail: its schedules have no runs: cleanup.policy is delete")
	require.Contains(t, found, "fail: its runs go to orders-delay, which does not exist")

	testcli.RequireOK(t, scheduler(t, "topics", "create", brokers, withSchedules, "--topic=orders", "--partitions=3", "--replication=1", "--yes", "--fix-drift"))
	found = scheduleFindings(t, brokers, "orders-schedule")
	require.NotContains(t, found, "fail")
	require.Contains(t, found, "warn: the schedule topic has 2 partitions")
}

func TestPrintedACLsIncludeThoseForRecurringSchedules(t *testing.T) {
	t.Parallel()
	acls := func(args ...string) string {
		return testcli.RequireOK(t, scheduler(t, slices.Concat([]string{"topics", "acls", "--principal=User:a", "--topic=orders", "--group-id=delay-scheduler"}, args)...)).Stdout
	}
	require.NotContains(t, acls(), "orders-schedule")
	uncarried := settingsFile(t, `sources: [{topics: ["*-delay"], carry: false}, {topics: ["*-retry"], retry: {}, carry: false}]`)
	member := acls(withSchedules, "--set=delivery=exactly-once", "-c", uncarried)
	for _, want := range []string{"Read --topic orders-schedule", "DescribeConfigs --topic orders-schedule", "Write --topic orders-delay", "Read --group delay-scheduler-schedules"} {
		require.Contains(t, member, want)
	}
	require.NotContains(t, member, "Write --topic orders-retry")
	operator := acls(withSchedules, "--operator")
	require.Contains(t, operator, "Write --topic orders-schedule")
	require.Contains(t, operator, "Describe --group delay-scheduler-schedules")
}
