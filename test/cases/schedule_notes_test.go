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

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

// scheduleEnv has a schedule topic with room for five schedules.
type scheduleEnv struct {
	*testEnv
	settings, file string
}

func newScheduleEnv(t *testing.T) *scheduleEnv {
	t.Helper()
	t.Parallel()
	w := &scheduleEnv{testEnv: newTestEnv(t, testkafka.Need(t)), file: filepath.Join(t.TempDir(), "scheduler.yaml")}
	w.create("delay", "a", "dlq")
	w.settings = fmt.Sprintf("schedules: {topics: [%s], max_count: 5}", w.topic("schedule"))
	require.NoError(t, os.WriteFile(w.file, []byte(w.config("127.0.0.1:0", []string{w.settings})), 0o600))
	return w
}

func (w *scheduleEnv) register(name string, headers ...kgo.RecordHeader) {
	r := w.record("schedule", "a", headers...)
	r.Key = []byte(name)
	r.Value = []byte{}
	w.produce(r)
}

// says returns a command's output on one line, whatever its exit code.
func (w *scheduleEnv) says(command string) string {
	out, _ := exec.CommandContext(w.t.Context(), binary(w.t), append(strings.Fields(command), "-c", w.file)...).CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " ")
}

func (w *scheduleEnv) awaitNote(note string, want bool) {
	w.t.Helper()
	var said string
	require.Eventually(w.t, func() bool {
		said = w.says("status")
		return strings.Contains(said, note) == want
	}, waitTimeout, 500*time.Millisecond, "%q is not %v in %v", note, want, lazy(func() any { return said }))
}

func TestEndedSchedulesAreNotedNearLimitAndDeleted(t *testing.T) {
	const note = "80% of schedules.max_count and 0% of schedules.max_bytes; ended schedules: 3"
	w := newScheduleEnv(t)
	w.createWith("schedule", 1, spec.TopicSettings())
	for i := range 3 {
		w.register(strconv.Itoa(i), text("schedule-every", "1h"), text("schedule-end", "2020-01-01T00:00:00Z"))
	}
	require.NotContains(t, w.says("check"), "schedules.max_count")
	w.register("active", text("schedule-every", "1h"))
	require.Contains(t, w.says("check"), note)
	w.start(w.settings)
	w.awaitNote(note, true)

	require.Contains(t, w.says("schedules delete active --ended --yes"), "not both")
	require.Contains(t, w.says("schedules delete --ended --yes"), "3 changes")
	w.awaitNote("schedules.max_count", false)
	require.Regexp(t, `"matched": ?1\b`, w.says("schedules list -o json"))
}

func TestLastRunIsUnknownOnceEarlierVersionsAreRemoved(t *testing.T) {
	w := newScheduleEnv(t)
	w.create("schedule") // Not compacted, so that the test can remove the first version at once.
	w.register("invoice", text("schedule-cron", "@monthly"))
	w.register("invoice", text("schedule-cron", "@monthly"))
	require.Contains(t, w.says("schedules show invoice"), "last run none")

	testkafka.DeleteRecords(t, w.broker, w.topic("schedule"), 1)
	require.Contains(t, w.says("schedules show invoice"), "last run unknown")
	require.Regexp(t, `(-a|RUN|run) unknown`, w.says("schedules list"))
}
