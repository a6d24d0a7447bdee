package cli

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/verdict"
)

func healthyGroup() *status.View {
	totals := status.Totals{Partitions: 2, Pending: 1500}
	return &status.View{
		Group: "g", Now: time.Now(), Forecast: figures.NewForecast(time.Now()), Totals: totals,
		Members: []status.Member{{ID: "1", Name: "a", State: status.Reporting, Report: &status.Report{Ready: true}, Assigned: 2, Totals: totals}},
	}
}

// failingGroup uses text wherever a report can have any.
func failingGroup(text string) *status.View {
	v := healthyGroup()
	v.Members[0].Name, v.Members[0].Report.Version, v.Members[0].Report.Truncated = text, text, []string{text}
	v.Members = append(v.Members, status.Member{ID: "2", Name: "b", State: status.Silent, Why: text})
	v.Troubles = []status.Trouble{{Member: text, Reason: forward.DegradedLane, Subject: text, Detail: text}, {Member: text, Reason: text}}
	v.Ignored = []status.Ignored{{Member: text, Reason: text, Count: 1}}
	v.Targets = []status.Target{
		{Name: "large", Pending: 1200},
		{Name: text, Pending: 300, Waiting: 299, Failing: &forward.LaneStatus{}, FailingOn: []string{text}, LastError: text, LastErrorAt: v.Now},
	}
	return v
}

func TestStatusTextListsProblemsAndEscapesControlCharacters(t *testing.T) {
	format := func(v *status.View) string {
		d, err := verdict.Describe(v, "", verdict.Observer{Trusted: true})
		require.NoError(t, err)
		return formatStatus(d, 100, pending.DefaultCommandLine)
	}
	require.Regexp(t, `(?s)^CRITICAL: .*critical: A target does not accept records \(lane\)\n  x on x: x\n  fix: Create the topic.*`+
		`unknown: 1 member is silent\n  on b: x.*pending +1,500 in 2 partitions.*`+
		`\nx +failing +300 +299\n  fails on x\n  last error, now: x\nlarge +active.*\nx +degraded +2 +1,500 .*\nb +silent +0 +- `, format(failingGroup("x")))
	testcli.RequirePrintable(t, format(failingGroup(testcli.ControlText)))
	require.NotContains(t, format(failingGroup("x\nOK: forged")), "\nOK")
}

func TestStatusSaysThatItsCountOfDeadLettersLacksThoseOfConsumers(t *testing.T) {
	d, err := verdict.Describe(healthyGroup(), "", verdict.Observer{})
	require.NoError(t, err)
	d.OpenDeadLetters = new(int64(5000))
	require.Regexp(t, `(?s)^OK: .*0 dead-lettered by the scheduler itself\n.*dead letters +5,000 open`, formatStatus(d, 100, pending.DefaultCommandLine))
}

func TestStatusPrintsCountsByTimeUntilDue(t *testing.T) {
	v := healthyGroup()
	v.Now = time.Date(2026, 3, 4, 10, 20, 30, 0, time.UTC)
	v.Forecast = figures.NewForecast(v.Now)
	v.Forecast.Due, v.Forecast.Hour.Counts[5], v.Forecast.Day.Counts[0], v.Forecast.Day.Later, v.Forecast.Day.Estimated = 1, 2, 3, 4, true
	d, err := verdict.Describe(v, "", verdict.Observer{})
	require.NoError(t, err)
	require.Equal(t, "1 now, 2 within about 1 h, 3 within about 1 day (estimated), 4 later", formatDue(d.Due))
	require.Equal(t, "nothing", formatDue(&verdict.Due{}))
}

type changingGroup struct{ atomic.Pointer[status.View] }

func (g *changingGroup) View(context.Context) *status.View { return g.Load() }

// watchViews runs --watch, and shows it each view for 10 intervals.
func watchViews(t *testing.T, f statusFlags, views ...*status.View) (printed string, exit error) {
	synctest.Test(t, func(t *testing.T) {
		f.interval, f.timeout = time.Second, time.Minute
		var group changingGroup
		var out output
		group.Store(&status.View{Loading: true})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- f.watchSource(ctx, &group, &out) }()
		wait.Sleep(ctx, 1010*time.Millisecond)
		for _, v := range views {
			group.Store(v)
			wait.Sleep(ctx, 10*f.interval)
		}
		cancel()
		exit = <-done
		printed = out.String()
	})
	return printed, exit
}

func TestPipedStatusWatchReprintsOnlyWhenHealthChanges(t *testing.T) {
	more := healthyGroup()
	more.Totals.Pending++
	printed, exit := watchViews(t, statusFlags{}, healthyGroup(), more, &status.View{Unreachable: "refused"}, healthyGroup())
	require.NoError(t, exit)
	require.Regexp(t, "(?s)^OK: .*\nUNKNOWN: .*refused.*\nOK: ", printed)
	require.Equal(t, 3, strings.Count(printed, "\ngroup "))
	testcli.RequirePrintable(t, printed)
}

func TestStatusWatchPrintsJSONLines(t *testing.T) {
	printed, exit := watchViews(t, statusFlags{output: "json"}, healthyGroup(), failingGroup(testcli.ControlText))
	require.ErrorIs(t, exit, command.ErrReported)
	testcli.RequirePrintable(t, printed)
	counts := map[string]int{}
	for line := range strings.Lines(printed) {
		var d verdict.Document
		require.NoError(t, json.Unmarshal([]byte(line), &d))
		counts[d.Verdict]++
	}
	require.Equal(t, map[string]int{"ok": 10, "critical": 10}, counts)
}

func TestStatusWatchContinuesAfterMemberLeaves(t *testing.T) {
	printed, exit := watchViews(t, statusFlags{member: "a"}, healthyGroup(), &status.View{})
	require.ErrorIs(t, exit, command.ErrUnknown)
	require.Contains(t, printed, "UNKNOWN: This member has left the group")
	_, exit = watchViews(t, statusFlags{member: "typo"}, healthyGroup())
	require.ErrorContains(t, exit, `unknown member "typo": the group g has a`)
}

func TestStatusExplainsWhyHealthIsUnknown(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders")
	r := scheduler(t, "status", "--brokers", brokers)
	require.Equal(t, command.ExitUnknown, r.Code, r.Stderr)
	require.Regexp(t, `(?s)^UNKNOWN: No scheduler is running.*The status topic is not available.*-status`, r.Stdout)
	require.NotContains(t, r.Stdout, "\npending")
	require.Contains(t, testcli.RequireOK(t, scheduler(t, "targets", "list", "--brokers", brokers)).Stderr, "note: backlogs and failures are not shown")

	r = scheduler(t, "status", "--brokers", brokers, "--timeout", "1ns", "-o", "json")
	require.Equal(t, command.ExitUnknown, r.Code, r.Stderr)
	require.Contains(t, r.Stdout, `"verdict": "unknown"`)

	for _, args := range []string{"--member=a", "--member=", "--interval=5s", "--watch --interval=0", "--timeout=0", "extra"} {
		require.Equal(t, command.ExitUsage, scheduler(t, append([]string{"status", "--brokers", brokers}, strings.Fields(args)...)...).Code, args)
	}
}
