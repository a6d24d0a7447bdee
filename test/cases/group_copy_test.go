package cases

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// groupNamed returns the configuration section for another group than the test's own.
func (w *testEnv) groupNamed(suffix string) string {
	return fmt.Sprintf("group: {id: %s, session_timeout: 6s}", w.name+suffix)
}

// cliWith runs a command with further sections in its configuration.
func (w *testEnv) cliWith(extra []string, args ...string) string {
	w.t.Helper()
	file := filepath.Join(w.t.TempDir(), "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(w.config("127.0.0.1:0", extra)), 0o600))
	out, err := exec.CommandContext(w.t.Context(), binary(w.t), append(args, "-c", file)...).CombinedOutput()
	require.NoError(w.t, err, "%s", out)
	return string(out)
}

func (l *verifier) copyGroup(from string, to ...string) string {
	l.t.Helper()
	return l.cliWith(to, "offsets", "copy", "--from-group", l.name+from, "--yes", "--set", "commit.metadata_limit=512")
}

// sendAround writes records of which 30% wait for the target b, and waits for the others.
func (l *verifier) sendAround(n int) (waiting int) {
	l.t.Helper()
	waiting = l.scattered(n, func(waits bool) *kgo.Record {
		if waits {
			return l.delayed("b", 0, 0)
		}
		return l.delayed("a", 0, l.upTo(100*time.Millisecond))
	})
	l.awaitAll("a")
	return waiting
}

// requireEveryRun waits for a new run of a schedule that runs every second, and requires each earlier one exactly once.
func (w *testEnv) requireEveryRun(suffix string) {
	w.t.Helper()
	until := time.Now().Add(2 * time.Second).UnixMilli()
	consumer := testkafka.Client(w.t, w.broker, kgo.ConsumeTopics(w.topic(suffix)), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	var times []int64
	for len(times) == 0 || slices.Max(times) < until {
		require.NoError(w.t, ctx.Err(), "no new run")
		for _, r := range consumer.PollFetches(ctx).Records() {
			at, _ := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
			times = append(times, at)
		}
	}
	slices.Sort(times)
	for i, at := range times {
		require.Equal(w.t, times[0]+int64(i)*1000, at, "run %d of %v", i, times)
	}
}

func TestCopiedGroupLosesHoldsAndRepeatsNothingThereAndBack(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 2, nil)
		l.createWith("tick-delay", 1, nil)
		l.createWith("tick-schedule", 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"})
		l.create("tick")
		l.targets("b")
		schedules := fmt.Sprintf("schedules: {topics: [%s], missed_after: 2s}", l.topic("tick-schedule"))
		a, b := []string{l.groupNamed(""), schedules}, []string{l.groupNamed("-b"), schedules}
		l.cliWith(a, "schedules", "set", "tick", "--target", l.topic("tick"), "--every", "1s", "--missed", "all", "--yes")
		l.cliWith(a, "targets", "pause", l.topic("b"))
		run := func(group []string) {
			p := l.member(group...)
			l.sendAround(6000)
			l.requireEveryRun("tick")
			require.False(t, p.degraded("held") || p.degraded("schedule_gap"), "%v", p.status().Health)
			p.stop()
			require.Zero(t, l.got("b"), "the pause has ended")
		}

		run(a)
		require.Contains(t, l.copyGroup("", b...), "create topic __"+l.name+"-b-progress")
		run(b)
		require.Contains(t, l.copyGroup("", b...), "Nothing to copy.")
		require.Contains(t, l.copyGroup("-b", a...), "replaces an older commit")
		l.broker.DeleteTopic("__" + l.name + "-b-progress")
		run(a)

		l.cliWith(a, "targets", "resume", l.topic("b"))
		p := l.member(a...)
		l.awaitAll("b")
		l.finish(0, p)
		require.Empty(t, l.duplicates())
	})
}

func TestGroupWhoseProgressFitsItsCommitsIsCopiedThereAndBack(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 2, nil)
		l.targets("b")
		a, b := []string{l.groupNamed("")}, []string{l.groupNamed("-b")}
		l.cliWith(a, "targets", "pause", l.topic("b"))
		run := func(group []string) {
			p := l.member(group...)
			l.sendAround(200)
			require.False(t, p.degraded("held"))
			p.stop()
		}

		run(a)
		l.copyGroup("", b...)
		run(b)
		require.Contains(t, l.copyGroup("", b...), "Nothing to copy.")
		l.cliWith(b, "targets", "resume", l.topic("b"))
		require.Contains(t, l.copyGroup("-b", a...), "resume "+l.topic("b"))
		p := l.member(a...)
		l.awaitAll("b")
		l.finish(0, p)
		require.Empty(t, l.duplicates())
	})
}

// The latest delivery is below the watermark, so due times do not show which group is further.
func TestGroupIsCopiedBackDuringBacklog(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		const backlog = 20
		l.createWith("delay", 1, nil)
		l.targets("b")
		a, b := []string{l.groupNamed("")}, []string{l.groupNamed("-b")}
		l.cliWith(a, "targets", "pause", l.topic("b"))
		records := []*kgo.Record{l.delayed("a", 0, time.Second), l.delayed("a", 0, time.Hour), l.delayed("a", 0, 0)}
		for range backlog {
			records = append(records, l.delayed("b", 0, 0))
		}
		l.produce(records...)
		p := l.member(a...)
		l.await(2, "a")
		l.settle(1, backlog+1, p)
		p.stop()
		l.copyGroup("", b...)

		p = l.member(b...)
		l.settle(1, backlog+1, p)
		p.stop()
		require.NotContains(t, l.cliWith(b, "check", "-o", "json"), "hold their overdue records")
		require.Contains(t, l.copyGroup("-b", a...), "Nothing to copy.")

		l.cliWith(b, "targets", "resume", l.topic("b"))
		p = l.member(append(b, fmt.Sprintf("targets: {limits: [{topics: [%s], rate: 1/h}]}", l.topic("b")))...)
		l.await(1, "b")
		p.stop()
		require.Contains(t, l.copyGroup("", b...), "Nothing to copy.")
		require.Contains(t, l.copyGroup("-b", a...), "replaces an older commit")

		p = l.member(a...)
		l.awaitAll("b")
		l.finish(1, p)
		require.Empty(t, l.duplicates())
	})
}

func TestGroupHoldsWhatADivergedGroupHasSent(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.targets("b")
		other := []string{l.groupNamed("-b")}
		l.cli("targets", "pause", l.topic("b"))
		l.produce(l.delayed("a", 0, time.Hour), l.delayed("b", 0, 0), l.delayed("a", 0, 0))
		p := l.member()
		l.await(1, "a")
		l.settle(1, 2, p)
		l.awaitExact(1, p)
		p.stop()

		l.cliWith(other, "targets", "pause", l.topic("a"))
		l.cliWith(other, "targets", "resume", l.topic("b"))
		p = l.member(other...)
		p.awaitDegraded("held", true)
		l.awaitExact(1, p)
		l.cliWith(other, "offsets", "accept", "--overdue", "send", "--yes")
		l.await(1, "b")
		p.stop()

		l.cli("targets", "resume", l.topic("b"))
		require.Contains(t, l.cli("check", "-o", "json"), "will hold their overdue records")
		p = l.member()
		p.awaitDegraded("held", true)
		l.finish(1, p)
		require.Empty(t, l.duplicates())
	})
}

func TestGroupThatOnlyDeadLetteredByNarrowerRulesCausesNoHold(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.targets("b", "timers")
		delayedBy := func(delay string) string { // Only with patterns do both groups read the topic.
			return fmt.Sprintf(`sources: [{topics: ["%s*"], delay: %s}]`, l.topic("delay"), delay)
		}
		l.cli("targets", "pause", l.topic("timers"))
		l.cliWith([]string{l.groupNamed("-b")}, "targets", "pause", l.topic("timers"))
		p := l.member(delayedBy("1ms"))
		// Its longer delay keeps the timers from falling due for it, however slow the machine is.
		other := l.member(l.groupNamed("-b"), delayedBy("1h"), fmt.Sprintf("targets: {allow: [%s, %s]}", l.topic("a"), l.topic("timers")))
		l.produce(l.delayed("a", 0, time.Hour), l.ask(l.old("b", 0, time.Hour), "dlq", 0))
		for range 5 {
			l.produce(l.ask(l.record("delay", "timers"), "timers", 0))
		}
		l.awaitAll("dlq")
		l.settle(1, 6, other)
		l.awaitExact(2, other, p)
		other.stop()
		l.produce(l.delayed("a", 0, 0))
		l.await(1, "a")
		p.stop()

		l.cli("targets", "resume", l.topic("timers"))
		p = l.member(delayedBy("1ms"))
		require.Eventually(t, func() bool { return p.degraded("held") || l.got("timers") == 5 }, waitTimeout, 50*time.Millisecond)
		require.False(t, p.degraded("held"))
		l.finish(1, p)
		require.Empty(t, l.duplicates())
	})
}

func TestCopyEndsTheHoldOfAGroupThatWasStartedWithoutIt(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 2, nil)
		l.targets("b")
		l.cli("targets", "pause", l.topic("b"))
		p := l.member()
		waiting := l.sendAround(6000)
		l.cliWith([]string{l.groupNamed("-b")}, "targets", "pause", l.topic("b"))
		p = l.restart(p, l.groupNamed("-b"))
		p.awaitDegraded("held", true)
		p.stop()

		l.copyGroup("", l.groupNamed("-b"))
		p = l.member(l.groupNamed("-b"))
		l.settle(2, waiting, p)
		require.False(t, p.degraded("held"))
		l.cliWith([]string{l.groupNamed("-b")}, "targets", "resume", l.topic("b"))
		l.awaitAll("b")
		l.finish(0, p)
		require.Empty(t, l.duplicates())
	})
}

func TestSharedGroupIsSplitByACopyOfOneSource(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 2, nil)
		l.createWith("other-delay", 1, nil)
		l.targets("b", "slow")
		limit := fmt.Sprintf("targets: {limits: [{topics: [%s], rate: 1/h}]}", l.topic("slow"))
		moved := []string{l.groupNamed("-b"), limit, fmt.Sprintf("sources: [{topics: [%s]}]", l.topic("delay"))}
		other := func() { l.produce(l.ask(l.record("other-delay", "a", text("delay-ms", "0")), "a", 0)) }
		l.cli("targets", "pause", l.topic("b"))
		p := l.member(limit)
		other()
		l.produce(l.delayed("slow", 0, 0))
		l.awaitAll("slow")
		l.sendAround(6000)
		p.stop()

		require.NotContains(t, l.copyGroup("", moved...), "other-delay")
		members := []*process{l.member(moved...), l.member(fmt.Sprintf("sources: [{topics: [%s]}]", l.topic("other-delay")))}
		other()
		l.produce(l.delayed("slow", 0, 0))
		l.cliWith(moved, "targets", "resume", l.topic("b"))
		l.awaitAll("a", "b")
		require.Never(t, func() bool { return l.got("slow") > 1 }, 4*time.Second, 100*time.Millisecond, "the hour's record was sent already")
		l.finish(1, members...)
		require.Empty(t, l.duplicates())
	})
}

func TestStatusReportsTheRunsThatAnExpiredCommitLeavesOut(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.createWith("schedule", 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime", "min.compaction.lag.ms": "604800000"})
		l.create("tick")
		schedules := []string{fmt.Sprintf("schedules: {topics: [%s]}", l.topic("schedule"))}
		l.cliWith(schedules, "schedules", "set", "tick", "--target", l.topic("tick"), "--every", "1s", "--missed", "all", "--yes")
		p := l.member(schedules...)
		l.requireEveryRun("tick")
		require.False(t, p.degraded("schedule_gap"))
		p.stop()
		missed := time.Now().Add(3 * time.Second)
		l.broker.DeleteTopic(l.progressTopic()) // with the checkpoints
		_, err := testkafka.Admin(t, l.broker).DeleteGroup(t.Context(), l.name+"-schedules")
		require.NoError(t, err)
		<-time.After(time.Until(missed)) // the downtime

		p = l.member(schedules...)
		p.awaitDegraded("schedule_gap", true)
		require.Eventually(t, func() bool {
			out, _ := l.scheduler("status").CombinedOutput()
			return strings.Contains(string(out), "scheduler schedules trigger")
		}, waitTimeout, 500*time.Millisecond)
		list := l.cliWith(schedules, "schedules", "list", "-o", "json")
		require.Contains(t, list, "may be missing")
		require.Regexp(t, `"skipped": [1-9]`, list)
	})
}
