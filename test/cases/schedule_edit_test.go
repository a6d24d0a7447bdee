package cases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// writeSubscription writes a monthly schedule as an application does.
func (w *scheduleEnv) writeSubscription(name string, start time.Time) {
	r := w.record("schedule", "a", text("schedule-every", "1mo"), text("schedule-zone", "Asia/Tokyo"), text("schedule-missed", "all"),
		text("schedule-start", strconv.FormatInt(start.UnixMilli(), 10)), text("schedule-end", "2090-01-01T00:00:00Z"), text("tenant", "acme"))
	r.Key = []byte(name)
	r.Value = []byte(`{"cents":999}`)
	w.produce(r)
}

// jobFile writes the file schedules.yaml, in a new directory.
func (w *scheduleEnv) jobFile(timing string, names ...string) string {
	var jobs []string
	for _, name := range names {
		jobs = append(jobs, fmt.Sprintf("{name: %s, target: %s, %s}", name, w.topic("a"), timing))
	}
	path := filepath.Join(w.t.TempDir(), "schedules.yaml")
	require.NoError(w.t, os.WriteFile(path, []byte("schedules: ["+strings.Join(jobs, ", ")+"]"), 0o600))
	return path
}

func (w *scheduleEnv) firstRunOf(name string) *kgo.Record {
	w.t.Helper()
	for _, r := range w.readTo("a", func(r *kgo.Record) bool { return string(r.Key) == name }) {
		if string(r.Key) == name {
			return r
		}
	}
	return nil
}

func TestF180SetKeepsWhatItDoesNotName(t *testing.T) {
	w, _ := newRunningSchedules(t)
	w.writeSubscription("sub", time.Now().AddDate(-1, 0, 10))
	due := time.Now().Add(10 * time.Second).UTC().Truncate(time.Second)
	local := due.In(time.FixedZone("JST", 9*3600)).AddDate(-4, 0, 0).Format(time.DateTime)
	plan := w.cliLine("schedules", "set", "sub", "--target", w.topic("a"), "--every", "1mo", "--zone", "Asia/Tokyo", "--start", local, "--yes")

	run := w.firstRunOf("sub")
	require.Equal(t, []any{`{"cents":999}`, "acme", due.UnixMilli()}, []any{string(run.Value), header(run, "tenant"), scheduledAt(run)})
	require.Regexp(t, `changed: start .*start: .* JST -> \w+ `+local+" JST", plan)

	w.cliLine("schedules", "set", "sub", `{"cents":499}`, "--yes")
	require.Regexp(t, `\(Asia/Tokyo\) .* end Sun 2090-01-01 09:00:00 JST missed all .*tenant.*acme.*499`, w.says("schedules show sub"))
}

func TestF179PruneDeletesOnlyTheFilesSchedules(t *testing.T) {
	w, p := newRunningSchedules(t)
	apply := func(names ...string) string {
		return w.cliLine("schedules", "apply", "-f", w.jobFile("every: 1s", names...), "--prune", "--yes")
	}
	w.writeSubscription("sub", time.Now().AddDate(-1, 0, 10))
	require.NotContains(t, apply("backup", "report"), "delete sub")
	require.NotContains(t, apply("other-team"), "delete backup")
	for _, h := range w.firstRunOf("report").Headers {
		require.NotContains(t, string(h.Value), "schedules.yaml")
	}

	w.cliLine("schedules", "pause", "report", "--yes")
	w.cliLine("schedules", "set", "report", "edited", "--yes")
	w.register("report", text("schedule-cron", "0 24 * * *"))
	w.compactAndRestart("report", p)
	plan := apply("backup")
	require.Contains(t, plan, "delete report")
	require.Contains(t, plan, "2 schedules from applications: sub, tick")
	require.Contains(t, plan, "1 change, 1 unchanged")
	require.Regexp(t, `backup active .* other-team active .* sub active .* tick active`, w.says("schedules list"))
}

func TestChangeThatWouldChargeTheMonthAgainNeedsForce(t *testing.T) {
	w, p := newRunningSchedules(t)
	charged := time.Now().UTC().Truncate(time.Second)
	w.writeSubscription("sub", charged)
	w.firstRunOf("sub")
	start := func(run time.Time) string { return run.AddDate(-4, 0, 0).Format(time.RFC3339) }
	set := func(name string, run time.Time) []string {
		return []string{"schedules", "set", name, "--target", w.topic("a"), "--every", "1mo", "--zone", "UTC", "--start", start(run), "--yes"}
	}
	requireRefused := func(last time.Time, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), binary(t), append(args, "-c", w.file)...).CombinedOutput()
		require.Error(t, err, "%s", out)
		require.Regexp(t, `(?s)last run was due on \w+ `+last.Format(time.DateTime)+".*--force", string(out))
	}
	later := charged.Add(time.Hour)
	requireRefused(charged, set("sub", later)...)
	requireRefused(charged, "schedules", "apply", "-f", w.jobFile("every: 1mo, zone: UTC, start: "+start(later), "sub"), "--yes")
	w.cliLine("schedules", "delete", "sub", "--yes")
	requireRefused(charged, set("sub", later)...)
	w.cliLine(set("sub", charged)...)

	p.stop()
	owed := time.Now().UTC()
	w.writeSubscription("owed", owed)
	requireRefused(owed, set("owed", later)...)
	again := time.Now().Add(10 * time.Second).UTC().Truncate(time.Second)
	w.cliLine(append(set("sub", again), "--force")...)
	w.start(w.settings)
	w.readTo("a", func(r *kgo.Record) bool { return string(r.Key) == "sub" && scheduledAt(r) == again.UnixMilli() })
	require.Equal(t, []int64{charged.UnixMilli(), again.UnixMilli()}, w.runsOf("sub"))
}
