package cases

import (
	encoding "encoding/binary"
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

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

// newRunningSchedules starts a scheduler with the schedule "tick", and waits for a run of it.
func newRunningSchedules(t *testing.T) (*scheduleEnv, *process) {
	t.Helper()
	w := newScheduleEnv(t)
	w.createWith("schedule", 1, spec.TopicSettings())
	w.register("tick", text("schedule-every", "1s"))
	p := w.start(w.settings)
	w.runsOf("tick")
	return w, p
}

// readTo reads a topic from its start up to a record that matches.
func (w *scheduleEnv) readTo(suffix string, match func(*kgo.Record) bool) (read []*kgo.Record) {
	w.t.Helper()
	consumer := testkafka.Client(w.t, w.broker, kgo.ConsumeTopics(w.topic(suffix)))
	defer consumer.Close()
	require.Eventually(w.t, func() bool {
		read = append(read, consumer.PollFetches(nil).Records()...) //nolint:staticcheck // a nil context returns what is buffered
		return slices.ContainsFunc(read, match)
	}, waitTimeout, 50*time.Millisecond, "a record in %s", suffix)
	return read
}

func scheduledAt(r *kgo.Record) int64 {
	at, _ := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
	return at
}

// runsOf waits until "tick" shows that the runs of the next 3 s are delivered, and returns the times of a schedule's runs.
func (w *scheduleEnv) runsOf(name string) (times []int64) {
	w.t.Helper()
	until := time.Now().Add(3 * time.Second).UnixMilli()
	for _, r := range w.readTo("a", func(r *kgo.Record) bool { return string(r.Key) == "tick" && scheduledAt(r) > until }) {
		if string(r.Key) == name {
			times = append(times, scheduledAt(r))
		}
	}
	slices.Sort(times)
	return times
}

// compactAndRestart makes Kafka remove all but the last record of a schedule, and then replaces the scheduler.
func (w *scheduleEnv) compactAndRestart(name string, p *process) *process {
	w.t.Helper()
	for key, value := range map[string]string{"min.compaction.lag.ms": "0", "min.cleanable.dirty.ratio": "0.01", "segment.ms": "100"} {
		testkafka.SetTopicConfig(w.t, w.broker, w.topic("schedule"), key, value)
	}
	for deadline := time.Now().Add(2 * time.Minute); ; {
		last := w.produce(&kgo.Record{Topic: w.topic("schedule"), Key: []byte("rolls the segment")})[0]
		log := w.readTo("schedule", func(r *kgo.Record) bool { return r.Offset >= last.Offset })
		if len(slices.DeleteFunc(log, func(r *kgo.Record) bool { return string(r.Key) != name })) == 1 {
			break
		}
		require.True(w.t, time.Now().Before(deadline), "the topic is not compacted")
		w.runsOf("tick")
	}
	testkafka.SetTopicConfig(w.t, w.broker, w.topic("schedule"), "min.compaction.lag.ms", "604800000")
	p.stop()
	return w.start(w.settings)
}

func TestF116OperatorsPauseOutlastsRegistrationsAndCompaction(t *testing.T) {
	w, p := newRunningSchedules(t)
	boot := func() { w.register("report", text("schedule-every", "1s")) }
	boot()
	require.Contains(t, w.says("schedules pause report --yes --reason incident"), "written;")
	before := w.runsOf("report")

	boot()
	require.Equal(t, before, w.runsOf("report"))
	p.kill()
	boot()
	p = w.start(w.settings)
	require.Equal(t, before, w.runsOf("report"))
	w.compactAndRestart("report", p)
	boot()
	require.Equal(t, before, w.runsOf("report"))
	require.Regexp(t, "state paused .*incident", w.says("schedules show report"))

	require.Contains(t, w.says("schedules resume report --yes"), "written;")
	boot()
	require.Greater(t, len(w.runsOf("report")), len(before))
}

func TestF176InvalidChangeLeavesTheLastValidVersionRunning(t *testing.T) {
	w, p := newRunningSchedules(t)
	w.register("report", text("schedule-cron", "* * * * * *"))
	w.runsOf("report")
	typos := []string{"0 9 * * MO", "9 30 * * *", "0 0 30 2 *", "0 24 * * *"}
	for _, typo := range typos {
		w.register("report", text("schedule-cron", typo))
	}
	requireRunning := func() {
		t.Helper()
		now := time.Now().UnixMilli()
		times := w.runsOf("report")
		require.Greater(t, slices.Max(times), now+1000)
		for i, at := range times {
			require.Equal(t, times[0]+int64(i)*1000, at, "run %d of %v", i, times)
		}
		require.Regexp(t, `report active .* was refused: cron expression "0 24 \* \* \*"`, w.says("schedules list"))
		w.awaitNote("the schedule report keeps its last valid version", true)
	}
	requireRunning()
	w.compactAndRestart("report", p)
	requireRunning()
	w.exactly("dlq", len(typos), waitTimeout, 0)

	w.register("report", text("schedule-cron", "0 0 * * *"))
	w.awaitNote("schedule_invalid", false)
}

func TestF160StartOfNowRunsOnce(t *testing.T) {
	w, p := newRunningSchedules(t)
	boot := func(start int64) {
		w.register("invoice", text("schedule-every", "30d"), text("schedule-start", strconv.FormatInt(start, 10)))
	}
	start := time.Now().UnixMilli()
	for range 3 {
		boot(start)
	}
	require.Equal(t, []int64{start}, w.runsOf("invoice"))
	require.Contains(t, w.says("schedules show invoice"), "last run "+time.UnixMilli(start).UTC().Format("Mon 2006-01-02 15:04:05"))

	p.stop()
	boot(time.Now().UnixMilli())
	p = w.start(w.settings)
	boot(time.Now().UnixMilli())
	w.compactAndRestart("invoice", p)
	require.Equal(t, []int64{start}, w.runsOf("invoice"))
}

func TestF175HourlyJobHasNoExtraRunWhenTheClocksGoForward(t *testing.T) {
	w := newScheduleEnv(t)
	w.createWith("schedule", 1, spec.TopicSettings())
	require.Regexp(t, "00:09:00 GMT [^:]*00:09:00 UTC Sun 2090-03-26 02:09:00 BST", w.cliLine("schedules", "set", "hourly", "--dry-run",
		"--target", w.topic("a"), "--cron", "9 * * * *", "--zone", "Europe/London", "--start", "2090-03-26"))

	zones := t.TempDir()
	run := exec.Command(binary(t), "run", "-c", w.file)
	run.Env = append(os.Environ(), "ZONEINFO="+zones)
	w.launch(run)
	w.register("tick", text("schedule-every", "1s"))
	w.runsOf("tick")
	jump := time.Now().Add(4 * time.Second).Truncate(time.Second)
	require.NoError(t, os.WriteFile(filepath.Join(zones, "Spring"), zoneFile(jump), 0o600))
	// It runs every minute, and next 2 s after the jump.
	next := jump.Add(2 * time.Second)
	w.register("job", text("schedule-cron", fmt.Sprintf("%d * * * * *", next.Second())), text("schedule-zone", "Spring"),
		text("schedule-start", strconv.FormatInt(jump.UnixMilli()-1, 10)))

	isRun := func(r *kgo.Record) bool { return string(r.Key) == "job" }
	read := w.readTo("a", isRun)
	require.Equal(t, next.UnixMilli(), scheduledAt(read[slices.IndexFunc(read, isRun)]))
}

func (w *scheduleEnv) cliLine(args ...string) string {
	return strings.Join(strings.Fields(w.cliWith([]string{w.settings}, args...)), " ")
}

// zoneFile returns a TZif file whose clocks go from UTC to UTC+1 at jump.
func zoneFile(jump time.Time) []byte {
	file := append([]byte("TZif"), make([]byte, 16+3*4)...)
	for _, n := range []uint32{1, 2, 2, uint32(jump.Unix())} { // the numbers of changes, offsets and letters; the change
		file = encoding.BigEndian.AppendUint32(file, n)
	}
	file = append(file, 1)
	file = append(encoding.BigEndian.AppendUint32(file, 0), 0, 0)
	file = append(encoding.BigEndian.AppendUint32(file, 3600), 1, 0)
	return append(file, 'Z', 0)
}
