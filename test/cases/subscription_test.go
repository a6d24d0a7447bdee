package cases

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// subscribe writes a monthly schedule, and returns its start. A zero end means none.
func (w *scheduleEnv) subscribe(name string, start, end time.Time) int64 {
	headers := []kgo.RecordHeader{text("schedule-every", "1mo"), text("schedule-zone", "UTC"), text("schedule-start", strconv.FormatInt(start.UnixMilli(), 10))}
	if !end.IsZero() {
		headers = append(headers, text("schedule-end", strconv.FormatInt(end.UnixMilli(), 10)))
	}
	w.register(name, headers...)
	return start.UnixMilli()
}

func TestSubscriptionThatIsWrittenLateIsChargedOnce(t *testing.T) {
	w, p := newRunningSchedules(t)
	now := time.Now()
	starts := map[string]time.Time{"slow": now.Add(-90 * time.Second), "slower": now.Add(-3 * time.Hour), "imported": now.AddDate(0, -2, 0).Add(-time.Hour)}
	boot := func() {
		for name, start := range starts {
			w.subscribe(name, start, time.Time{})
		}
	}
	boot()
	boot()
	require.Len(t, w.runsOf("slow"), 1)

	p.kill()
	require.Contains(t, w.says("schedules delete slower --yes"), "written;")
	boot()
	p = w.start(w.settings)
	boot()
	w.compactAndRestart("slow", p)
	require.Equal(t, []int64{starts["slow"].UnixMilli()}, w.runsOf("slow"))
	require.Equal(t, []int64{starts["slower"].UnixMilli()}, w.runsOf("slower"))
	require.Empty(t, w.runsOf("imported"))
}

func TestCustomerWhoReturnsOrEndsATrialIsChargedNow(t *testing.T) {
	w, _ := newRunningSchedules(t)
	now := time.Now()
	w.subscribe("returns", now.AddDate(-1, 0, 0), now.AddDate(0, -6, 0))
	w.subscribe("trial", now.AddDate(0, 0, 14), time.Time{})
	w.subscribe("has-paid", now.AddDate(0, 0, -10), now.AddDate(0, 0, -5))
	w.subscribe("held", now.AddDate(0, 0, 14), time.Time{})
	require.Contains(t, w.says("schedules pause held --yes"), "written;")

	now = time.Now()
	for range 2 {
		for _, name := range []string{"returns", "trial", "has-paid", "held"} {
			w.subscribe(name, now, time.Time{})
		}
	}

	for name, want := range map[string][]int64{"returns": {now.UnixMilli()}, "trial": {now.UnixMilli()}, "has-paid": nil, "held": nil} {
		require.Equal(t, want, w.runsOf(name), name)
	}
}

func TestCustomerWhoLeavesDuringATrialIsNotCharged(t *testing.T) {
	w, _ := newRunningSchedules(t)
	start := time.Now().Add(8 * time.Second)
	w.subscribe("leaves", start, time.Time{})
	w.subscribe("leaves", start, time.Now())

	w.readTo("a", func(r *kgo.Record) bool { return scheduledAt(r) > start.UnixMilli() })
	require.Empty(t, w.runsOf("leaves"))
	require.Contains(t, w.says("schedules show leaves"), "state ended")
}

// Two versions stand in for two days: schedule-missed counts their runs together.
func TestDailySubscriptionGetsEveryRunOfADowntime(t *testing.T) {
	w, p := newRunningSchedules(t)
	p.stop()
	var want []int64
	for range 2 {
		due := time.Now().Add(4 * time.Second)
		w.register("daily", text("schedule-every", "24h"), text("schedule-start", strconv.FormatInt(due.Add(-72*time.Hour).UnixMilli(), 10)))
		want = append(want, due.UnixMilli())
		time.Sleep(time.Until(due.Add(time.Second))) //nolint:forbidigo // the downtime is the test's input
	}
	w.start(strings.Replace(w.settings, "max_count: 5", "missed_after: 2s", 1))

	require.Equal(t, want, w.runsOf("daily"))
}

// Some clusters allow no min.compaction.lag.ms, so the log can lose the record of a first run that is less than a day old.
func TestEarlyCompactionRepeatsNoFirstRun(t *testing.T) {
	w, p := newRunningSchedules(t)
	for key, value := range map[string]string{"min.compaction.lag.ms": "0", "min.cleanable.dirty.ratio": "0.01", "segment.ms": "100"} {
		testkafka.SetTopicConfig(t, w.broker, w.topic("schedule"), key, value)
	}
	start := time.Now().Add(-3 * time.Hour)
	w.subscribe("rewritten", start, time.Time{})
	w.subscribe("re-created", start, time.Time{})
	require.Len(t, w.runsOf("re-created"), 1)
	require.Contains(t, w.says("schedules delete re-created --yes"), "written;")
	p.stop()

	w.subscribe("rewritten", start, time.Time{})
	require.Eventually(t, func() bool {
		last := w.produce(&kgo.Record{Topic: w.topic("schedule"), Key: []byte("rolls the segment")})[0]
		log := w.readTo("schedule", func(r *kgo.Record) bool { return r.Offset >= last.Offset })
		return len(slices.DeleteFunc(log, func(r *kgo.Record) bool { return !strings.HasPrefix(string(r.Key), "re") })) == 2
	}, 2*time.Minute, time.Second, "the topic is not compacted")
	p = w.start(w.settings)
	w.runsOf("tick")
	w.subscribe("re-created", start, time.Time{})
	w.subscribe("new", start, time.Time{})

	for _, name := range []string{"rewritten", "re-created", "new"} {
		require.Equal(t, []int64{start.UnixMilli()}, w.runsOf(name), name)
	}
	require.Contains(t, p.logText(t), "a late first run is not sent")
}
