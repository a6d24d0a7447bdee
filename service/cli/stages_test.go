package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/stage"
)

func TestStagesCommandNeedsNoRunningScheduler(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders", "orders-retry", "orders-dlq", "mails-delay")
	require.NoError(t, client(t, brokers).ProduceSync(t.Context(), &kgo.Record{Topic: "orders-retry", Headers: []kgo.RecordHeader{
		{Key: "retry-count", Value: []byte("1")}, {Key: "last-error-class", Value: []byte("Timeout")}, {Key: "last-error-msg", Value: []byte(testcli.ControlText)},
	}}).FirstErr())

	r := testcli.RequireOK(t, scheduler(t, "stages", "orders", "--brokers", brokers))

	testcli.RequirePrintable(t, r.Stdout)
	var rows [][]string
	for line := range strings.Lines(r.Stdout) {
		rows = append(rows, strings.Fields(line))
	}
	require.Equal(t, []string{"orders", "business", "orders", "0", "?", "-", "-"}, rows[1])
	require.Equal(t, []string{"orders", "retry", "orders-retry", "1", "1"}, rows[2][:5])
	require.Contains(t, r.Stdout, "Timeout: ")
	require.Equal(t, []string{"orders", "dlq", "orders-dlq", "0", "0", "-", "-"}, rows[3])
	require.Contains(t, r.Stdout, "\norders: no known consumer group has committed offsets for the topic\n")
	require.NotContains(t, r.Stdout, "mails")

	all := testcli.Parse[[]stage.Stage](t, testcli.RequireOK(t, scheduler(t, "stages", "--brokers", brokers, "-o", "json")))
	require.Len(t, all, 5)
	require.Equal(t, "the topic does not exist", all[1].Unknown)
	require.Nil(t, all[1].EndOffset)
	require.Equal(t, command.ExitFailure, scheduler(t, "stages", "nope", "--brokers", brokers).Code)
	require.Equal(t, command.ExitUsage, scheduler(t, "stages", "--read", "-1").Code)
}

func TestStagesCommandListsMostLaggingConsumerGroups(t *testing.T) {
	waiting, end := int64(9), int64(10)
	s := stage.Stage{Business: "a", Stage: "business", Topic: "a", EndOffset: &end, Waiting: &waiting, Groups: []stage.GroupLag{{Group: "b", Waiting: 9}, {Group: "c", Waiting: 3}, {Group: "d"}, {Group: "e"}, {Group: "f"}}}
	var b bytes.Buffer
	require.NoError(t, printStages(&b, []stage.Stage{s}, time.Now()))
	require.Contains(t, b.String(), "9 (b), 3 (c), 0 (d), 2 more")
	s.Groups, s.Estimated = nil, true
	b.Reset()
	require.NoError(t, printStages(&b, []stage.Stage{s}, time.Now()))
	require.Contains(t, b.String(), "~9")
}

func TestStagesTakeNoFailureFromSnoozes(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders", "orders-retry", "orders-dlq")
	producer := client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	now := time.Now().Truncate(time.Millisecond)
	write := func(topic, class string, age time.Duration, snoozed bool) {
		r := &kgo.Record{Topic: topic, Timestamp: now.Add(-age), Headers: []kgo.RecordHeader{
			{Key: "retry-count", Value: []byte("1")}, {Key: "last-error-class", Value: []byte(class)}, {Key: "delay-ms", Value: []byte("3600000")},
		}}
		if snoozed {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "retry-snooze", Value: []byte("true")})
		}
		require.NoError(t, producer.ProduceSync(t.Context(), r).FirstErr())
	}
	read := func() (retries, deadLetters stage.Stage) {
		all := testcli.Parse[[]stage.Stage](t, testcli.RequireOK(t, scheduler(t, "stages", "orders", "--brokers", brokers, "-o", "json")))
		return all[1], all[2]
	}

	write("orders-retry", "Earlier", 3*time.Minute, true)
	write("orders-dlq", "Refused", 0, true)
	retries, deadLetters := read()
	require.EqualValues(t, 1, *retries.Waiting)
	require.Empty(t, retries.LastError)
	require.Nil(t, retries.Oldest)
	require.Contains(t, deadLetters.LastError, "Refused", "a snooze that was dead-lettered has failed")

	write("orders-retry", "Timeout", 2*time.Minute, false)
	write("orders-retry", "Earlier", time.Minute, true)
	retries, _ = read()
	require.Equal(t, "Timeout", retries.LastError)
	require.WithinDuration(t, now.Add(-2*time.Minute), *retries.Oldest, 0)
}
