package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
)

func TestOnlyReadingCommandsScanIfNoStoreIsConfigured(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders", "orders-dlq")
	produceTo(t, brokers, &kgo.Record{Topic: "orders-dlq", Key: []byte("k")})
	run := func(args string) testcli.Result {
		return scheduler(t, append(strings.Fields("dlq "+args), "--brokers", brokers)...)
	}
	for _, args := range []string{"list", "groups", "stats -o json", "export", "show orders-dlq/0/0"} {
		r := testcli.RequireOK(t, run(args))
		require.Contains(t, r.Stdout, "orders-dlq", args)
		require.Contains(t, r.Stderr, "note: no incident store or server is configured", args)
	}
	for _, args := range []string{
		"replay orders-dlq --to orders --again --yes", "replay orders-dlq --dry-run", "resolve orders-dlq --yes", "replays",
		"list --scan=false", "list --set dead_letters.enabled=true", "list --set dead_letters.data_dir=elsewhere",
	} {
		r := run(args)
		require.Equal(t, command.ExitFailure, r.Code, args)
		require.Contains(t, r.Stderr, "there is no incident store", args)
		require.Contains(t, r.Stderr, "--again", args)
	}
}
