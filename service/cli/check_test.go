package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckFailureShowsFix(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay") // the dead-letter topic is missing on purpose

	r := scheduler(t, "check", "--brokers", brokers)

	require.Equal(t, command.ExitFailure, r.Code, r.Stderr)
	require.Empty(t, r.Stderr)
	lines := strings.Split(r.Stdout, "\n")
	require.Regexp(t, `^RESULT +CHECK +SUBJECT +FOUND$`, lines[0])
	require.Regexp(t, `^fail +dead_letter_topic +orders-dlq +the topic does not exist`, lines[1])
	require.Contains(t, r.Stdout, "-> create it (scheduler topics create)")
	require.Regexp(t, `\n1 fail, \d+ warn, \d+ unknown, \d+ pass\n$`, r.Stdout)
	for _, line := range lines {
		require.LessOrEqual(t, len(line), 120, line)
	}

	findings := testcli.Parse[[]preflight.Finding](t, scheduler(t, "check", "--brokers", brokers, "-o", "json"))
	require.Equal(t, preflight.Fail, findings[0].Severity)
	require.Equal(t, preflight.IDDeadLetter, findings[0].ID)
	require.Equal(t, command.ExitFailure, scheduler(t, "check", "--brokers", brokers, "-o", "json").Code)
}

func TestCheckStrictFailsOnWarnings(t *testing.T) {
	t.Parallel()
	args := []string{"check", "--brokers", broker(t, "orders-delay", "orders-dlq")}

	r := testcli.RequireOK(t, scheduler(t, args...))
	strict := scheduler(t, append(args, "--strict")...)

	require.Contains(t, r.Stdout, "warn")
	require.Equal(t, command.ExitFailure, strict.Code)
	require.Contains(t, r.Stdout, "subjects")
	require.NotContains(t, scheduler(t, append(args, "--all")...).Stdout, "subjects")
}

func TestCheckOutOfTimeShowsFindingsAndWhatIsUnchecked(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t)
	fake.CreateTopic("orders-delay", 1, map[string]string{"retention.ms": "-1"})
	fake.CreateTopic("orders-dlq", 1, nil)
	fake.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		return nil, nil, true // no answer
	})

	r := scheduler(t, "check", "--brokers", fake.Addrs()[0], "--timeout", "2s", "-o", "json")

	require.Equal(t, command.ExitFailure, r.Code, r.Stderr)
	findings := testcli.Parse[[]preflight.Finding](t, r)
	require.Zero(t, preflight.Count(findings)[preflight.Fail], "a lookup that was cut short is no fault of the cluster")
	found := map[string]string{}
	for _, f := range findings {
		found[f.ID] = f.Found
	}
	require.Contains(t, found, preflight.IDBrokers)
	require.Contains(t, found[preflight.IDUnfinished], "the commits and the oldest pending records")
}

func TestCheckFailsWithoutBroker(t *testing.T) {
	t.Parallel()
	r := scheduler(t, "check", "--brokers", "127.0.0.1:1")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stdout, "no broker answers")
	require.Equal(t, command.ExitUsage, scheduler(t, "check", "-o", "yaml").Code)
	require.Equal(t, command.ExitUsage, scheduler(t, "check", "extra").Code)
	require.Equal(t, command.ExitUsage, scheduler(t, "check", "-c", "/no/such/file").Code)
}
