//go:build compat

package compat

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcron"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// withSchedules creates the schedule topic, and returns the deployment configured with it.
func (d *deployment) withSchedules() *deployment {
	d.t.Helper()
	return d.withSchedulePartitions(1)
}

func (d *deployment) withSchedulePartitions(partitions int) *deployment {
	d.t.Helper()
	d.broker.CreateTopic(d.name+"-schedule", partitions, map[string]string{
		"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime", "min.compaction.lag.ms": "604800000",
	})
	return d.with("\nsources:", "\nschedules: {topics: ["+d.name+"-schedule]}\nsources:")
}

// setReport writes the cron schedule "report", which has no run during the test.
func (d *deployment) setReport(v version) {
	d.t.Helper()
	d.cli(v, "schedules", "set", "report", "sales", "--target", d.name, "--cron", "30 2 * * MON-FRI", "--zone", "Europe/Berlin",
		"--start", "2090-01-01", "--end", "2091-01-01", "--missed", "none", "--jitter", "5m", "--header", "team=finance",
		"--by", "anna", "--yes")
}

// requireSameReport requires that both versions show all that setReport has set. It returns the release's values.
func (d *deployment) requireSameReport(release version) []string {
	d.t.Helper()
	shown := d.requireSameAnswer(release, "schedules", "show", "report")
	text := strings.Join(shown, "\n")
	for _, want := range []string{"sales", "30 2 * * MON-FRI", "Europe/Berlin", ".start = ", ".end = ", `"none"`, `"5m`, "finance", "anna"} {
		require.Contains(d.t, text, want)
	}
	return shown
}

// setTick writes a schedule that runs every second, and creates its target. missed is its policy for missed runs.
func (d *deployment) setTick(v version, missed string) (target string) {
	d.t.Helper()
	target = d.name + "-tick-" + missed
	d.broker.CreateTopic(target, 1, nil)
	d.cli(v, "schedules", "set", "tick-"+missed, "--target", target, "--every", "1s", "--missed", missed, "--yes")
	return target
}

// requireEveryTick waits for a run that is not written yet, and requires that no run before it is missing or repeated.
func (d *deployment) requireEveryTick(target string) {
	d.t.Helper()
	until := d.now().Add(2 * time.Second).UnixMilli() // Runs are written 1.5 s ahead.
	var times []int64
	d.awaitRecord(target, "a new run", func(r *kgo.Record) bool {
		at, err := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
		require.NoError(d.t, err)
		times = append(times, at)
		return at > until
	})
	slices.Sort(times)
	for i, at := range times {
		require.Equal(d.t, times[0]+int64(i)*1000, at, "run %d of %v", i, times)
	}
}

// scheduleCommit returns the JSON object in the schedule topic's commit, which must have the format sch1.
func (d *deployment) scheduleCommit() map[string]any {
	d.t.Helper()
	return d.scheduleCommitOf(0)
}

func (d *deployment) scheduleCommitOf(partition int32) map[string]any {
	d.t.Helper()
	metadata := testkafka.Committed(d.t, d.broker, d.name+"-schedules", d.name+"-schedule")[partition].Metadata
	text, found := strings.CutPrefix(metadata, "sch1")
	require.True(d.t, found, "the commit's metadata is %q", metadata)
	return decode[map[string]any](d.t, text)
}

// The commit under test has a downtime with skipped runs, and a schedule that was refused for exceeding the limit.
func TestSchedulesSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		const missedAfter = 2 * time.Second
		d := from.deploy(t, 1, "").exactlyOnce().withSchedules()
		d = d.with("-schedule]", "-schedule], max_count: 3, missed_after: "+missedAfter.String())
		var ticks string
		var refused []string
		d.stored(from, func() {
			d.setReport(from)
			d.cli(from, "schedules", "pause", "report", "--yes")
			ticks = d.setTick(from, "all")
			d.setTick(from, "none")
			refused = d.produce(d.record("-schedule", 0, "fourth", "target-topic", d.name, "schedule-every", "1s"))
			s := d.start(from, "run")
			d.requireEveryTick(ticks)
			d.requireDelivered(d.name+"-dlq", refused)
			s.stop()
			written := time.UnixMilli(int64(d.scheduleCommit()["time"].(float64)))
			await(t, "the next run is missed", true, func() bool { return time.Since(written) > missedAfter+time.Second })
			s = d.start(from, "run")
			d.requireEveryTick(ticks)
			s.stop()
		}, &ticks, &refused)
		was := d.scheduleCommit()
		require.Contains(t, d.requireSameReport(older(from, to)), `.schedule.state = "paused"`)

		s := d.start(to, "run")
		d.requireEveryTick(ticks)
		s.stop()
		is := d.scheduleCommit()
		require.Greater(t, is["time"], was["time"])
		for _, field := range []string{"id", "began", "refused"} {
			require.NotEmpty(t, was[field], field)
			require.Equal(t, was[field], is[field], field)
		}
		require.NotEmpty(t, was["down"])
		firstDowntime := func(commit map[string]any) any { return commit["down"].([]any)[0] }
		require.NotEmpty(t, is["down"])
		require.Equal(t, firstDowntime(was), firstDowntime(is))
		d.requireDelivered(d.name, nil)
		d.requireDelivered(d.name+"-dlq", refused)
	})
}

// Producers have stored expressions of every dialect, also those that the commands now translate or refuse.
func TestStoredCronExpressionsKeepTheirTimes(t *testing.T) {
	t.Parallel()
	release := needReleases(t, lastRelease)[0]
	const count = 3000
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	d := deploy(t, 1, "").withSchedules()
	var records []*kgo.Record
	for i := range count {
		start := time.Date(2090, 1, 1, 0, 0, r.IntN(3*365*86400), 0, time.UTC).Format(time.RFC3339)
		zone := []string{"UTC", "Europe/Berlin", "America/Santiago", "Asia/Kolkata", "EST", "Etc/GMT+8", "utc", "GMT+8"}[r.IntN(8)]
		records = append(records, d.record("-schedule", 0, strconv.Itoa(i), "target-topic", d.name,
			"schedule-cron", testcron.Expression(r), "schedule-zone", zone, "schedule-start", start))
	}
	d.produce(records...)
	type listing struct {
		Schedules []struct {
			Name, State, Cron, Zone string
			NextRuns                []string `json:"next_runs"`
		}
		States map[string]int
	}
	list := func(v version) listing {
		return decode[listing](t, d.cli(v, "schedules", "list", "--limit", "0", "-o", "json"))
	}
	is := list(current)
	require.Len(t, is.Schedules, count)
	require.Greater(t, is.States["active"], count/3)
	require.Greater(t, is.States["invalid"], count/10)
	require.Equal(t, list(release), is)
}
