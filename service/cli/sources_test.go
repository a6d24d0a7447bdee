package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// wildcardSources chooses every delay and retry topic.
const wildcardSources = `--set=sources=[{topics: ["*-delay"]}, {topics: ["*-retry"], retry: {}}]`

func shownConfig(t *testing.T, args ...string) *config.Config {
	t.Helper()
	shown := testcli.RequireOK(t, scheduler(t, append([]string{"config", "show"}, args...)...))
	require.Empty(t, shown.Stderr)
	c, err := config.LoadChosen(testcli.File(t, "shown.yaml", shown.Stdout), nil)
	require.NoError(t, err)
	return c
}

func TestNoCommandPassesAFileThatRunRefuses(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "orders-delay", "orders-dlq")
	for name, text := range map[string]string{
		"no key":         "group: {id: ours}",
		"empty key":      "sources:",
		"empty list":     "sources: []",
		"schedules":      "schedules: {topics: [orders-schedule]}",
		"config default": testcli.RequireOK(t, scheduler(t, "config", "default")).Stdout,
		"config show":    testcli.RequireOK(t, scheduler(t, "config", "show")).Stdout,
	} {
		file := "--config=" + testcli.File(t, "scheduler.yaml", text)
		for _, args := range [][]string{{"run", brokers, "--http-listen=127.0.0.1:0"}, {"config", "validate"}} {
			r := scheduler(t, append(args, file)...)
			require.Equal(t, command.ExitUsage, r.Code, name)
			require.Contains(t, r.Stderr, command.NoSources, name)
		}
		r := scheduler(t, "check", file, brokers, "-o", "json")
		require.Equal(t, command.ExitFailure, r.Code, name)
		first := testcli.Parse[[]preflight.Finding](t, r)[0]
		require.Equal(t, "no_sources fail", first.ID+" "+string(first.Severity), name)

		testcli.RequireOK(t, scheduler(t, "pending", "list", file, brokers))
	}
}

func TestPastedPatternsKeepTheFingerprintsOfTheOldDefault(t *testing.T) {
	t.Parallel()
	refusal := scheduler(t, "run", "--group-id=ours").Stderr
	require.Contains(t, refusal, "Keep its group.id (ours)")
	line := regexp.MustCompile(`sources: (\[.*)`).FindStringSubmatch(refusal)

	for _, arg := range []string{"--config=" + testcli.File(t, "scheduler.yaml", line[0]), "--set=sources=" + line[1]} {
		sources, err := setup.NewSources(shownConfig(t, arg))
		require.NoError(t, err)
		// Release 1.0.0 computes these for a file without sources.
		require.Equal(t, uint64(0x227453696c76828d), sources.Of("orders-delay").Fingerprint)
		require.Equal(t, uint64(0x227453696479e064), sources.Of("orders-retry").Fingerprint)
	}
}

func TestTopicFlagAndVariableChooseWhatConfigInitDoes(t *testing.T) {
	for _, topics := range []string{"orders", "orders,payments.v1"} {
		flags := []string{"--topic=" + topics}
		if strings.Contains(topics, ",") {
			flags = append(flags, "--group-id=shop")
		}
		t.Setenv("SCHEDULER_TOPIC", "")
		want := loadWithoutWarnings(t, configInit(t, strings.Join(flags, " ")))
		byFlag := shownConfig(t, flags...)
		t.Setenv("SCHEDULER_TOPIC", topics)
		require.Equal(t, byFlag, shownConfig(t, flags[1:]...))

		want.Sources[1].Retry = loadWithoutWarnings(t, "sources: [{topics: [a], retry: {}}]").Sources[0].Retry // The flag has no steps.
		require.Equal(t, 1830*24*time.Hour, want.Sources[0].MaxDelay)
		want.Sources[0].MaxDelay = 90 * 24 * time.Hour // An upgrade must not change the flag's rules.
		require.Equal(t, want.Sources, byFlag.Sources)
		require.Equal(t, want.Group, byFlag.Group)
		require.Equal(t, want.Targets, byFlag.Targets)
		require.Equal(t, want.DeadLetters, byFlag.DeadLetters)
	}
}

func TestTopicFlagRefusesWhatCouldStartASecondGroup(t *testing.T) {
	t.Parallel()
	file := "--config=" + testcli.File(t, "scheduler.yaml", "sources: [{topics: [orders-delay]}]")
	for want, flags := range map[string][]string{
		"chooses sources too (orders): remove one":   {"--topic=orders", file},
		"several topics need --group-id":             {"--topic=orders", "--topic=payments"},
		`name the one that your consumers read`:      {"--topic=orders-delay"},
		`--topic is "", must be one topic's name`:    {"--topic="},
		`--topic is "ord*", must be one topic's nam`: {"--topic=ord*"},
	} {
		r := scheduler(t, append([]string{"config", "validate"}, flags...)...)
		require.Equal(t, command.ExitUsage, r.Code, want)
		require.Contains(t, r.Stderr, want)
	}
}

func TestCommandsWithoutFileAgreeOnTheGroup(t *testing.T) {
	brokers := "--brokers=" + broker(t)
	created := testcli.RequireOK(t, scheduler(t, "topics", "create", brokers, "--topic=orders", "--partitions=1", "--replication=1", "--yes"))
	require.Contains(t, created.Stdout, "created __orders-scheduler-progress")

	findings := testcli.Parse[[]preflight.Finding](t, testcli.RequireOK(t, scheduler(t, "check", brokers, "--topic=orders", "-o", "json")))
	require.True(t, slices.ContainsFunc(findings, func(f preflight.Finding) bool { return f.Subject == "__orders-scheduler-progress" }))
	require.Contains(t, scheduler(t, "status", brokers, "--topic=orders", "-o", "json").Stdout, `"orders-scheduler"`)
	require.Contains(t, testcli.RequireOK(t, scheduler(t, "history", brokers, "--topic=orders", "k")).Stdout, "Group orders-scheduler ")

	t.Setenv("SCHEDULER_TOPIC", "orders")
	listed := testcli.RequireOK(t, scheduler(t, "pending", "stats", brokers, "-o", "json"))
	require.Contains(t, listed.Stdout, `"orders-scheduler"`)
	require.Empty(t, listed.Stderr)
	require.Contains(t, testcli.RequireOK(t, scheduler(t, "topics", "acls", "--principal=User:a")).Stdout, "--group orders-scheduler")
}

func TestACLsWithoutFileAreForTheGroupThatRuns(t *testing.T) {
	t.Parallel()
	for flag, group := range map[string]string{
		"--checks":        "orders-scheduler",
		"--group-id=ours": "ours",
		wildcardSources:   "delay-scheduler",
	} {
		for _, args := range [][]string{{"topics", "acls"}, {"topics", "export", "--partitions=1"}} {
			acls := testcli.RequireOK(t, scheduler(t, append(args, "--principal=User:a", "--topic=orders", flag)...)).Stdout
			require.Regexp(t, "--group[ =]"+group+`\s`, acls, flag)
			require.Contains(t, acls, "__"+group+"-progress", flag)
		}
	}
}
