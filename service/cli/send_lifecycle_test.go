package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func TestSendRejectsInvalidNameCancelAndExpiryFlags(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "a-delay", "a-retry", "no-source")
	const later = "--topic a-delay --target a --delay 1h "
	for args, want := range map[string]string{
		later + "--name n x":                                     "--name needs --key",
		later + "--key k --name= x":                              "--name is empty",
		later + "--key k --name " + strings.Repeat("n", 257):     "--name has 257 bytes",
		later + "--key k --name n --cancel n":                    "--name alone replaces",
		later + "--key k --name n --count 2":                     "each copy would replace the one before",
		later + "--key k --name n --header delay-cancel=n":       "remove the header",
		later + "--key k --cancel n":                             "--cancel cannot be combined with --target",
		later + "--reason paid":                                  "recorded only with --cancel",
		"--topic a-delay --cancel n":                             "--cancel needs --key",
		"--topic a-delay --key k --cancel=":                      "--cancel is empty",
		"--topic a-delay --key k --cancel n x":                   "takes no value",
		"--topic a-delay --key k --cancel n --count 2":           "remove --count",
		"--topic a-delay --key k --cancel n --expires-in 1h":     "--cancel cannot be combined with --expires-in",
		"--topic a-delay --key k --cancel n --wait":              "scheduler pending cancel",
		"--topic a-delay --key k --header delay-cancel=n --wait": "scheduler pending cancel",

		later + "--expires-in 1h":                                                                "pass a longer --expires-in",
		later + "--expires-in 61m --count 100 --rate 1":                                          "pass a longer --expires-in",
		later + "--expires-in=":                                                                  "must be a duration",
		later + "--expires-at 1790000000":                                                        "before 2001",
		later + "--expires-in 2h --expires-at 15:00":                                             "cannot be combined",
		later + "--expires-in 2h --header delay-expires-at=1":                                    "remove the header",
		"--topic a-retry --header retry-count=3 --expires-in 1ms":                                "pass a longer --expires-in",
		"--topic no-source --target a --delay 1h --expires-in 1m":                                "pass a longer --expires-in",
		"--topic a-delay --target a --at 2020-01-01T00:00:00Z --expires-at 2021-01-01T00:00:00Z": "pass a later --expires-at",
	} {
		r := scheduler(t, append([]string{"send", "--brokers", brokers}, strings.Fields(args)...)...)
		require.Equal(t, command.ExitUsage, r.Code, args)
		require.Contains(t, r.Stderr, want, args)
	}
	r := testcli.RequireOK(t, scheduler(t, "send", "--brokers", brokers, "--topic", "a-delay", "--key", "k", "--cancel", "n", "-o", "json"))
	require.Zero(t, testcli.Parse[admin.SendResult](t, r).Records[0].Offset, "something was written before")
}

func TestSendWritesCancelToPartitionOfRecord(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "a-delay")
	send := []string{"send", "--brokers", brokers, "--topic", "a-delay", "--key", "k"}

	testcli.RequireOK(t, scheduler(t, append(send, "--target", "a", "--delay", "1h", "--name", "n", "--expires-at", "2100-01-01T00:00:00Z", "x")...))
	r := testcli.RequireOK(t, schedulerWith(t, "not read", append(send, "--cancel", "n", "--by", "ann", "--note", "paid")...))

	named := readUntil(t, brokers, "a-delay", func(r *kgo.Record) bool { return r.Offset == 0 })
	require.Equal(t, "n", header(named, "delay-name"))
	require.Equal(t, "4102444800000", header(named, "delay-expires-at"))
	cancel := readUntil(t, brokers, "a-delay", func(r *kgo.Record) bool { return r.Offset == 1 })
	require.Len(t, cancel.Headers, 2)
	require.Equal(t, "n", header(cancel, "delay-cancel"))
	require.Contains(t, header(cancel, "delay-change"), `{"action":"cancel","by":"ann","reason":"paid","at":`)
	require.Nil(t, cancel.Value)
	require.Contains(t, r.Stdout, fmt.Sprintf("cancel written to a-delay/%d/1", named.Partition))
	require.Empty(t, r.Stderr, "a cancel is not refused")
}

func TestSendWaitFailsIfRecordIsCancelledOrReplaced(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"cancelled by": {"--cancel", "n"},
		"replaced by":  {"--name", "n", "--target", "a", "--delay", "1h", "new"},
	} {
		brokers := broker(t, "a-delay")
		send := []string{"send", "--brokers", brokers, "--topic", "a-delay", "--key", "k"}
		waiting := start(t, append(send, "--target", "a", "--delay", "1h", "--name", "n", "--wait", "old")...)
		first := readUntil(t, brokers, "a-delay", func(*kgo.Record) bool { return true })

		testcli.RequireOK(t, scheduler(t, append(send, "--cancel", "another")...))
		testcli.RequireOK(t, scheduler(t, append(send, args...)...))

		waiting.await(fmt.Sprintf("%s a-delay/%d/2", want, first.Partition))
		require.Equal(t, command.ExitFailure, waiting.stop())
		require.NotContains(t, waiting.out.String(), "did not arrive")
	}
}
