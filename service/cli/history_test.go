package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
)

func TestHistoryPrintsEventsAndRefusesInvalidFlags(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders", "orders-delay", "orders-dlq")
	run := func(args string) testcli.Result {
		return scheduler(t, append(strings.Fields(args), "--brokers", brokers)...)
	}
	produceTo(t, brokers, delayed("k", "close", time.Hour), delayed("k", "close", 0),
		&kgo.Record{Topic: "orders-dlq", Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: "last-error-msg", Value: []byte(testcli.ControlText)}}})
	testcli.RequireOK(t, run("targets pause orders --reason migration"))

	out := testcli.RequireOK(t, run("history --name close --since 1h")).Stdout
	testcli.RequirePrintable(t, out)
	for _, want := range []string{"1 waiting", "replaced", "orders-dlq/0/0", "(due)", "which is paused", "migration", "written before", "no incident store"} {
		require.Contains(t, strings.Join(strings.Fields(out), " "), want)
	}
	require.Contains(t, testcli.RequireOK(t, run("history k")).Stdout, "1 waiting")
	require.Contains(t, testcli.RequireOK(t, run("history orders-dlq/0/0")).Stdout, "1 waiting")
	require.Contains(t, run("pending show orders-delay/0/0").Stdout, "scheduler history --id orders-delay/0/0/")
	require.Contains(t, run("pending list --key k").Stdout, "scheduler history")

	for args, want := range map[string]string{
		"":                              "exactly one",
		"--key k --name n":              "exactly one",
		"k --key other":                 "given twice",
		"k other":                       "at most 1",
		"--key <null>":                  "without a key",
		"--id 7":                        "must be a delay-id",
		"--id orders/0/0/1":             "not among the sources",
		"--key k --since then":          "--since",
		"--key k --since 2999-01-01":    "in the future",
		"--name n --key-partition-only": "needs a key",
	} {
		r := run("history " + args)
		require.Equal(t, command.ExitUsage, r.Code, args)
		require.Contains(t, r.Stderr, want, args)
	}
}
