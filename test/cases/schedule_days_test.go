package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestF181WeeklyScheduleKeepsItsLocalTimeAfterTheClocksChanged(t *testing.T) {
	w, p := newRunningSchedules(t)
	// Istanbul was two hours ahead of UTC in January 2015, and has been three hours ahead since 2016.
	zone, err := time.LoadLocation("Europe/Istanbul")
	require.NoError(t, err)
	due := time.Now().Add(10 * time.Second).Truncate(time.Second).In(zone)
	start := time.Date(2015, time.January, 4+int(due.Weekday()), due.Hour(), due.Minute(), due.Second(), 0, zone) // The 4th was a Sunday.
	set := "schedules set invoice --yes --every P1W --zone Europe/Istanbul --target " + w.topic("a") + " --start " + start.Format(time.RFC3339)
	require.Contains(t, w.says(set), "1 change,")

	w.readTo("a", func(r *kgo.Record) bool { return string(r.Key) == "tick" && scheduledAt(r) > due.UnixMilli() })
	require.Equal(t, []int64{due.UnixMilli()}, w.runsOf("invoice"))

	p.stop()
	require.Contains(t, w.says(set), "0 changes, 1 unchanged")
	w.start(w.settings)
	require.Equal(t, []int64{due.UnixMilli()}, w.runsOf("invoice"))
	require.Regexp(t, `when every 7 calendar days \(Europe/Istanbul\) .* last run `+due.Format("Mon 2006-01-02 15:04:05"), w.says("schedules show invoice"))
}
