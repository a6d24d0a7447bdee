package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func TestExplainSaysIfRecordReplacesCancelsOrExpires(t *testing.T) {
	t.Parallel()
	const later = "--timestamp 1790000000000 --header target-topic=a --header delay-ms=1000 "
	for args, want := range map[string]struct{ effect, reason, text string }{
		later + "--key k --header delay-name=n":           {admin.EffectReplace, "", "replaces      the pending record with that name"},
		"--key= --header delay-cancel=n":                  {admin.EffectCancel, "", `cancels       the pending record named "n"`},
		"--key k --header delay-name=n":                   {admin.EffectReplace, "MALFORMED_HEADER", "replaces"},
		later + "--header delay-name=n":                   {"", "MALFORMED_HEADER", "delay-name needs a record key"},
		"--key k --header delay-cancel=":                  {"", "MALFORMED_HEADER", "delay-cancel is empty"},
		"--header delay-control=cancel1":                  {"", "MALFORMED_HEADER", "delay-control cancels nothing"},
		later + "--header delay-expires-at=1790000001000": {"", "", "from the header delay-expires-at"},
		later + "--header delay-expires-at=1790000000999": {"", "EXPIRED", "not sent before delay-expires-at"},
		later + "--header delay-expires-at=1790000001":    {"", "MALFORMED_HEADER", "not seconds"},

		"--key k --header delay-cancel=" + strings.Repeat("n", 257): {"", "MALFORMED_HEADER", "has 257 bytes"},
		"--key k --header delay-cancel=n --header delay-name=n":     {"", "MALFORMED_HEADER", "has both"},
	} {
		explain := append([]string{"explain", "--topic", "a-delay"}, strings.Fields(args)...)
		require.Contains(t, scheduler(t, explain...).Stdout, want.text, args)
		r := scheduler(t, append(explain, "-o", "json")...)
		e := testcli.Parse[admin.Explanation](t, r)
		require.Equal(t, want.effect, e.Effect, args)
		if want.reason == "" {
			require.Equal(t, command.ExitOK, r.Code, args)
			continue
		}
		require.Equal(t, command.ExitFailure, r.Code, args)
		require.Equal(t, want.reason, e.Refused.Reason, args)
	}
}

func TestExplainEscapesControlCharactersInDelayName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"delay-name", "delay-cancel"} {
		r := scheduler(t, "explain", "--topic", "a-delay", "--key", "k", "--header", name+"=a\x1b[2J\nforged")
		require.Contains(t, r.Stdout, "hex:611b5b324a0a666f72676564")
		require.NotContains(t, r.Stdout, "\x1b")
		require.NotContains(t, r.Stdout, "\nforged")
	}
}

type brokerAt string

func (b brokerAt) Addrs() []string { return []string{string(b)} }

func TestExplainFailsIfCancelByOffsetHasAnotherTopicsID(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "a-delay")
	topics, err := testkafka.Admin(t, brokerAt(brokers)).ListTopics(t.Context(), "a-delay")
	require.NoError(t, err)
	send := func(args ...string) admin.Sent {
		r := scheduler(t, append([]string{"send", "--brokers", brokers, "-o", "json", "--topic", "a-delay", "--key", "k", "--target", "a", "--delay", "1h"}, args...)...)
		return testcli.Parse[admin.SendResult](t, testcli.RequireOK(t, r)).Records[0]
	}
	victim := send("x")
	explain := func(id offset.TopicID) testcli.Result {
		control := delay.Control{Topic: "a-delay", TopicID: id.String(), Partition: victim.Partition, Offsets: []int64{victim.Offset}}
		return scheduler(t, "explain", "--brokers", brokers, positionOf(send("--header", "delay-control=cancel1", string(control.Record().Value))))
	}

	require.Contains(t, testcli.RequireOK(t, explain(offset.TopicID(topics["a-delay"].ID))).Stdout, "of this partition at offset 0")

	r := explain(offset.TopicID{1})
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stdout, "it was written for another topic id")
}

func TestExplainShowsRecordExpiresAtDueTimePlusMaxLateness(t *testing.T) {
	t.Parallel()
	path := testcli.File(t, "scheduler.yaml", "sources: [{topics: [a-delay], max_lateness: 1m}]\n")
	explain := func(written string) admin.Explanation {
		return testcli.Parse[admin.Explanation](t, scheduler(t, "explain", "-c", path, "-o", "json", "--topic", "a-delay", "--timestamp", written,
			"--header", "target-topic=a", "--header", "deliver-at=1790000000000", "--header", "delay-expires-at=1790000090000"))
	}

	e := explain("1790000060000")
	require.Nil(t, e.Refused)
	require.EqualValues(t, 1_790_000_060_000, e.ExpiresMS)
	require.Equal(t, "max_lateness 1m0s after the due time", e.ExpiresFrom)
	require.Equal(t, "EXPIRED", explain("1790000060001").Refused.Reason)
}
