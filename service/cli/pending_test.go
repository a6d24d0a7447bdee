package cli

import (
	"encoding/csv"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/pending"
)

type changeReport struct {
	Results []pending.Result
	Summary pending.Summary
}

// pendingOn returns a function that runs a pending command against a broker.
func pendingOn(t *testing.T, brokers string) func(args ...string) testcli.Result {
	return func(args ...string) testcli.Result {
		t.Helper()
		return scheduler(t, append(append([]string{"pending"}, args...), "--brokers", brokers)...)
	}
}

// delayed returns a record for partition 0 of orders-delay. It has a delay-name header unless name is empty.
func delayed(key, name string, after time.Duration) *kgo.Record {
	r := &kgo.Record{Topic: "orders-delay", Key: []byte(key), Value: []byte(key), Headers: []kgo.RecordHeader{
		{Key: delay.HeaderTargetTopic, Value: []byte("orders")}, {Key: delay.HeaderDelayMS, Value: fmt.Append(nil, after.Milliseconds())},
	}}
	if name != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: delay.HeaderDelayName, Value: []byte(name)})
	}
	return r
}

func produceTo(t *testing.T, brokers string, records ...*kgo.Record) {
	t.Helper()
	require.NoError(t, client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
}

func TestPendingListAndStatsNeedNoScheduler(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay")
	run := pendingOn(t, brokers)
	here, there := delayed("k", "", 3*time.Hour), delayed("k", "", 4*time.Hour)
	there.Partition = 1
	produceTo(t, brokers, here, there, delayed("first", "n", time.Hour), delayed("first", "n", 2*time.Hour))
	list := func(args ...string) pending.Listing {
		return testcli.Parse[pending.Listing](t, testcli.RequireOK(t, run(append([]string{"list", "-o", "json"}, args...)...)))
	}

	require.Equal(t, list().Records, list("--limit", "0").Records)
	first := list("--limit", "1")
	require.Equal(t, "first", *first.Records[0].Key)
	require.Len(t, list("--cursor", first.Next).Records, 2)
	require.Len(t, list("--key", "k").Records, 2)
	require.Len(t, list("--key-hex", "6b", "--key-partition-only").Records, 1)
	require.Len(t, list("--due-from", "150m", "--due-before", "210m", "--source", "orders-*", "--target", "orders").Records, 1)
	require.Empty(t, list("--key", "replaced").Records)
	require.Empty(t, list("--key", "").Records)
	require.Contains(t, testcli.RequireOK(t, run("list", "--limit", "1")).Stdout, "--cursor "+first.Next)
	require.Contains(t, testcli.RequireOK(t, run("show", "orders-delay/0/1")).Stdout, "replaced by orders-delay/0/2")
	stats := testcli.RequireOK(t, run("stats")).Stdout
	require.Contains(t, stats, "3 pending: 1 named, 0 overdue, 0 held")
	require.Contains(t, stats, "####")
	require.Contains(t, testcli.RequireOK(t, run("stats", "-o", "csv")).Stdout, "target,orders,3")
	offsets := testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, scheduler(t, "offsets", "show", "--brokers", brokers, "-o", "json")))
	require.EqualValues(t, 2, offsets[0].Counted.Pending)
}

func TestPendingCommandsEscapeAndMaskRecordKeys(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay")
	run, file := pendingOn(t, brokers), testcli.File(t, "c.yaml", "dead_letters: {mask: [card]}")
	produceTo(t, brokers, delayed("=1+1", "@name", time.Hour), delayed(testcli.ControlText, testcli.ControlText, 2*time.Hour), delayed(`{"card":"visa"}`, "card=visa", 3*time.Hour))

	for _, args := range []string{"list", "list -o json", "list -o csv", "show orders-delay/0/1", "show orders-delay/0/2", "show orders-delay/0/2 -o json", "cancel --all --dry-run"} {
		r := testcli.RequireOK(t, run(append(strings.Fields(args), "-c", file)...))
		testcli.RequirePrintable(t, r.Stdout)
		require.NotContains(t, r.Stdout, "visa", args)
	}
	rows, err := csv.NewReader(strings.NewReader(run("list", "-o", "csv").Stdout)).ReadAll()
	require.NoError(t, err)
	require.Subset(t, rows[1], []string{"'=1+1", "'@name"})
	require.Subset(t, rows[2], []string{fmt.Sprintf("%x", testcli.ControlText), "hex"})
}

func TestInvalidPendingCommandArgumentsExitWithUsageError(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay", "orders")
	run := pendingOn(t, brokers)
	produceTo(t, brokers, delayed("k", "n", time.Hour))

	for args, want := range map[string]string{
		"cancel --yes":         "no record is selected",
		"cancel --yes --name=": "the name has 0 bytes",
		"cancel --yes --name " + strings.Repeat("n", 257):  "the name has 257 bytes",
		"cancel --yes --name m --name n":                   "only once",
		"cancel --yes --target=":                           "is empty",
		"cancel --yes --key k --due-before=":               "--due-before",
		"cancel --yes --all --key k":                       "exclude each other",
		"cancel --yes orders-delay":                        "is not a position",
		"cancel --yes orders-delay/0/0 orders-delay/7/0":   "has no partition 7",
		"cancel --yes --source orders":                     "no source topic matches",
		"cancel --name n":                                  "pass --yes",
		"reschedule --yes --name n":                        "either --at or --delay",
		"reschedule --yes --all --at 2020-01-01T00:00:00Z": "in the past",
		"list --cursor abc":                                "is not valid",
		"list --limit -1":                                  "--limit",
		"list --key-hex xyz":                               "hexadecimal",
		"list --key-partition-only":                        "needs a key",
		"list --due-from 2h --due-before 1h":               "is empty",
		"stats --step 1ms":                                 "the step is",
	} {
		r := run(strings.Fields(args)...)
		require.Equal(t, command.ExitUsage, r.Code, "%s: %s%s", args, r.Stdout, r.Stderr)
		require.Contains(t, r.Stderr, want, args)
	}
	missing := run("cancel", "--name", "other")
	require.Equal(t, command.ExitFailure, missing.Code)
	require.Contains(t, missing.Stdout, "1 not found")
	require.Contains(t, run("show", "orders-delay/0/1").Stderr, "there is no record at orders-delay/0/1")
}

func TestCancelAndReleaseCommandsTakeEffect(t *testing.T) {
	t.Parallel()
	_, brokers, _ := dev(t, t.TempDir())
	run := pendingOn(t, brokers)
	// The record "near" is due within clock.max_skew, so timestamps cannot prove that its cancel came in time. The command
	// must wait for the scheduler to confirm the cancel in a commit.
	produceTo(t, brokers, delayed("unnamed", "", time.Hour), delayed("near", "", 10*time.Minute), delayed("released", "n", 5*time.Hour))
	require.Eventually(t, func() bool {
		// While all parallel tests start, a connection can time out.
		r := scheduler(t, "offsets", "show", "--brokers", brokers, "--topic", "orders-delay", "-o", "json")
		return r.Code == 0 && testcli.Parse[[]admin.PartitionOffsets](t, r)[0].Committed != nil
	}, testTimeout, 20*time.Millisecond)
	skewed := testcli.File(t, "c.yaml", "clock: {max_skew: 30m}")

	cancelled := testcli.Parse[changeReport](t, testcli.RequireOK(t, run("cancel", "orders-delay/0/0", "orders-delay/0/1", "-c", skewed, "--timeout", "1m", "--yes", "-o", "json")))
	released := testcli.Parse[changeReport](t, testcli.RequireOK(t, run("release", "--name", "n", "--yes", "-o", "json")))

	require.Equal(t, map[pending.Outcome]int64{pending.Cancelled: 2}, cancelled.Summary.Outcomes)
	sent := readUntil(t, brokers, "orders", func(*kgo.Record) bool { return true })
	require.Equal(t, "released", string(sent.Value))
	require.Equal(t, fmt.Sprint(released.Results[0].NewDue.UnixMilli()), header(sent, delay.HeaderDelayDue))
	require.Eventually(t, func() bool {
		return strings.Contains(run("cancel", released.Results[0].Written.String(), "--dry-run").Stdout, "1 already sent")
	}, testTimeout, 50*time.Millisecond)
	ends, err := kadm.NewClient(client(t, brokers)).ListEndOffsets(t.Context(), "orders", "orders-dlq")
	require.NoError(t, err)
	var total int64
	ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
	require.EqualValues(t, 1, total)
}
