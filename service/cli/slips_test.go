package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
)

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestCheckHasNoNoteAboutNames(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "orders-delay", "orders-dlq")
	require.NotContains(t, testcli.RequireOK(t, scheduler(t, "check", brokers)).Stdout, "\nnote ")
}

func TestDelayAndRetryTopicsInOneSourceGetANote(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "a-delay", "a-retry", "a-dlq")
	run := func(sources string, args ...string) string {
		file := testcli.File(t, "scheduler.yaml", "sources: ["+sources+"]")
		r := testcli.RequireOK(t, scheduler(t, append(args, "-c", file, brokers)...))
		return unwrapped(r.Stderr + r.Stdout)
	}
	for _, args := range [][]string{{"config", "validate"}, {"check"}} {
		require.Contains(t, run("{topics: [a-delay, a-retry]}", args...), "a-retry is in a source without retry")
		require.Contains(t, run("{topics: [a-delay, a-retry], retry: {}}", args...), "a-delay is in a source with retry")
		require.NotContains(t, run("{topics: [a-delay]}, {topics: [a-retry], retry: {}}", args...), "is in a source")
	}
	require.Contains(t, run("{topics: ['a-*y']}", "check"), "a-retry is in a source without retry")
}

func TestCheckListsPassedChecksOnlyWithAll(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "orders-delay", "orders-dlq")
	require.NotContains(t, scheduler(t, "check", brokers).Stdout, "\npass ")
	require.Contains(t, scheduler(t, "check", brokers, "--all").Stdout, "\npass ")
}

func TestMisspeltOnlySourceIsNamedWithoutAMember(t *testing.T) {
	t.Parallel()
	brokers := "--brokers=" + broker(t, "orders-delay", "orders-dlq")
	file := testcli.File(t, "scheduler.yaml", "sources: [{topics: [order-delay]}]")
	for _, name := range []string{"status", "check"} {
		require.Contains(t, unwrapped(scheduler(t, name, brokers, "-c", file).Stdout), "did you mean orders-delay?")
	}
}

// eachInstallation creates the recommended topics for a new name, which is also the group id. file returns the flag for a
// configuration with the given delay topics.
func eachInstallation(t *testing.T, test func(t *testing.T, b testkafka.Broker, name string, file func(topics string) string)) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for status reports")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		name := testkafka.UniqueName(t)
		file := func(topics string) string {
			const text = "kafka: {brokers: [%q]}\nhttp: {listen: '127.0.0.1:0'}\ngroup: {id: %s}\ntargets: {allow: ['%[2]s*']}\n" +
				"sources: [{topics: [%s]}, {topics: [%[2]s-retry], retry: {}}]"
			return "--config=" + testcli.File(t, "scheduler.yaml", fmt.Sprintf(text, b.Addrs()[0], name, topics))
		}
		testcli.RequireOK(t, scheduler(t, "topics", "create", "--topic", name, "--partitions=8", "--replication=1", "--yes", file(name+"-delay")))
		test(t, b, name, file)
	})
}

func TestHealthyStartLogsFewLinesAndEndsWithReady(t *testing.T) {
	eachInstallation(t, func(t *testing.T, _ testkafka.Broker, name string, file func(string) string) {
		member := start(t, "run", file(name+"-delay"))
		awaitLog(member, `"msg":"ready"`)
		lines := strings.Split(strings.TrimSpace(member.errOut.String()), "\n")
		require.Contains(t, lines[len(lines)-1], `"msg":"ready","partitions":16`)
		require.LessOrEqual(t, len(lines), 12, member.errOut.String())
	})
}

func TestStatusNamesMissingTopicsAndMalformedRecords(t *testing.T) {
	eachInstallation(t, func(t *testing.T, b testkafka.Broker, name string, file func(string) string) {
		b.CreateTopic(name+"-orders-delay", 1, nil)
		member := start(t, "run", file(name+"-delay, "+name+"-order-delay"), "--set=names=key")
		await := func(verdict, text string) {
			t.Helper()
			var r testcli.Result
			require.Eventually(t, func() bool {
				r = scheduler(t, "status", "--brokers", b.Addrs()[0], "--set=group.id="+name) // without the member's file
				return strings.HasPrefix(r.Stdout, verdict) && strings.Contains(unwrapped(r.Stdout), text)
			}, time.Minute, 100*time.Millisecond, "%v", &r)
		}
		produce := func(n int, target, delayHeader string) {
			records := make([]*kgo.Record, n)
			for i := range records {
				records[i] = &kgo.Record{Topic: name + "-delay", Key: fmt.Append(nil, i), Headers: []kgo.RecordHeader{
					{Key: "target-topic", Value: []byte(target)},
					{Key: delayHeader, Value: []byte("1800000")},
					{Key: "delay-name", Value: []byte("close")},
				}}
			}
			testkafka.Produce(t, b, records...)
		}
		await("OK", "the topic does not exist; did you mean "+name+"-orders-delay?")

		produce(50, name, "delay_ms")
		await("WARNING", "50 records in a row")
		require.Equal(t, 1, strings.Count(member.errOut.String(), `it has \"delay_ms\"`))

		produce(10, name+"-typo", "delay-ms")
		await("OK", name+"-typo: 10 records; the topic does not exist")
		await("OK", name+"-typo missing 10")
	})
}
