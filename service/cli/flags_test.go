package cli

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func wordsOf(c *cobra.Command) []string { return strings.Fields(c.CommandPath())[1:] }

// required maps a command to the arguments without which it fails before it reads the configuration.
var required = map[string]string{
	"offsets accept": "--overdue send", "targets pause": "a", "targets resume": "a", "pending show": "a/0/0",
	"dlq show": "a/0/0", "dlq replay": "a", "dlq replays show": "r", "dlq silence": "3f2a --off",
	"dlq ack": "3f2a", "dlq resolve": "3f2a", "dlq discard": "3f2a", "dlq reopen": "3f2a",
	"topics acls": "--principal User:a", "dev advance": "1h",

	"schedules set": "a", "schedules show": "a", "schedules pause": "a", "schedules resume": "a", "schedules trigger": "a", "schedules delete": "a",
}

func TestEveryCommandThatLoadsConfigAppliesSetFlag(t *testing.T) {
	t.Parallel()
	var without []string
	for _, c := range everyCommand(tree()) {
		name := strings.Join(wordsOf(c), " ")
		if c.Flags().Lookup("config") == nil && c.Flags().Lookup("set") == nil {
			if !c.HasSubCommands() && !strings.HasPrefix(name, "completion") {
				without = append(without, name)
			}
			continue
		}
		r := scheduler(t, slices.Concat(wordsOf(c), strings.Fields(required[name]), []string{"--set", "forward.linger=quick", "--set", "kafka.connect_timeout=never"})...)
		require.Equal(t, command.ExitUsage, r.Code, name)
		require.Contains(t, r.Stderr, `forward.linger is "quick" (flag)`, name)
	}
	require.ElementsMatch(t, []string{"config default", "config init", "demo retry", "help", "version"}, without)
}

func TestDurationFlagsUseConfigSyntax(t *testing.T) {
	t.Parallel()
	for _, c := range everyCommand(tree()) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" {
				require.NoError(t, f.Value.Set("P1DT2H"), f.Name)
				require.Equal(t, "26h0m0s", f.Value.String(), f.Name)
				require.ErrorContains(t, f.Value.Set("1y"), "months and years")
			}
		})
	}
}

func TestTimeFlagWithoutZonePrintsNoteThatLocalZoneIsUsed(t *testing.T) {
	t.Parallel()
	want := time.Date(2026, 12, 24, 10, 0, 0, 0, time.Local).Format("2006-01-02 15:04:05 MST (-07:00)")
	for _, c := range everyCommand(tree()) {
		for _, flag := range []string{"at", "expires-at", "since", "until", "due-from", "due-before", "timestamp"} {
			if c.Flags().Lookup(flag) == nil {
				continue
			}
			// The invalid --brokers value below stops the command before it connects.
			name := strings.Join(wordsOf(c), " ")
			r := scheduler(t, slices.Concat(wordsOf(c), strings.Fields(required[name]), []string{"--brokers", "none", "--" + flag, "2026-12-24 10:00"})...)
			require.Contains(t, r.Stderr, "note: --"+flag+" has no time zone; using the local one: "+want, name)
			require.Empty(t, r.Stdout)
		}
	}
}

func TestCommandsWarnOnceThatConfigFileIsEmpty(t *testing.T) {
	t.Parallel()
	empty := testcli.File(t, "scheduler.yaml", "")
	for _, args := range []string{"config validate --topic a", "config show", "explain -o JSON --topic a-delay --header target-topic=a --header delay-ms=1"} {
		r := testcli.RequireOK(t, scheduler(t, append(strings.Fields(args), "-c", empty)...))
		require.Equal(t, 1, strings.Count(r.Stderr, "it is empty or sets no key"), args)
		require.NotContains(t, r.Stdout, "sets no key")
	}
}

func TestSendAcceptsTimeWithoutZone(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay")
	send := []string{"send", "--set", "kafka.brokers=PLAINTEXT://" + brokers, "--topic", "orders-delay", "--target", "orders", "-o", "json"}

	r := scheduler(t, append(send, "--at", "2020-12-24", "10:00")...)
	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, `write --at "2020-12-24 10:00"`)

	sent := testcli.Parse[admin.SendResult](t, testcli.RequireOK(t, scheduler(t, append(send, "--at", "2020-12-24 10:00", "x")...)))
	require.Equal(t, 1, sent.Written)
	got := readUntil(t, brokers, "orders-delay", func(*kgo.Record) bool { return true })
	require.Equal(t, strconv.FormatInt(time.Date(2020, 12, 24, 10, 0, 0, 0, time.Local).UnixMilli(), 10), header(got, "deliver-at"))
}

func TestSendRejectsRecordSchedulerWouldRefuse(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "a-delay", "a-retry", "other")
	file := testcli.File(t, "scheduler.yaml", "sources: [{topics: [a-delay], max_delay: 1w, max_lateness: 1h}]")
	send := func(args string) testcli.Result {
		return scheduler(t, append([]string{"send", "--brokers", brokers, "--key", "k", "-o", "json", "x"}, strings.Fields(strings.ReplaceAll(args, "FILE", file))...)...)
	}
	for args, want := range map[string]string{
		"--topic a-delay --target a --delay 100d":                    "DELAY_OUT_OF_RANGE",
		"--topic a-delay --target a --delay 8d -c FILE":              "DELAY_OUT_OF_RANGE",
		"--topic a-delay --target a --at 2020-01-01 -c FILE":         "EXPIRED",
		"--topic a-delay --target a --delay 1s --set targets.deny=a": "TARGET_REFUSED",
		"--topic a-delay --target a --header delay-ms=soon":          "MALFORMED_HEADER",
		"--topic a-retry --header retry-count=6":                     "MAX_RETRY_EXCEEDED",
		"--topic other --target a --delay 1s -c FILE":                "no source of the configuration matches",
	} {
		r := send(args)
		require.Equal(t, command.ExitUsage, r.Code, args)
		require.Contains(t, r.Stderr, want, args)
		require.Contains(t, r.Stderr, "--force", args)
	}
	for _, topic := range []string{"a-delay", "a-retry", "other"} {
		r := testcli.RequireOK(t, send("--force --target a --delay 100d -c FILE --topic "+topic))
		require.Contains(t, r.Stderr, "warning:")
		require.Zero(t, testcli.Parse[admin.SendResult](t, r).Records[0].Offset, "nothing was written before")
	}
}

func TestBenchChartFileMustEndInSVG(t *testing.T) {
	t.Parallel()
	r := scheduler(t, "bench", "--brokers", "none", "--chart", "late.png")
	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, "use a name that ends in .svg")
}
