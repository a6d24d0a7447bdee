package runner

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

func TestMonthsAfterDowntimeAndChanges(t *testing.T) {
	// The epoch is 15 January 2027. The schedule began long before it was written.
	day := func(month time.Month, day int) int64 {
		return time.Date(2027, month, day, 12, 0, 0, 0, time.UTC).UnixMilli()
	}
	type change struct {
		at    int64
		apply func(*spec.Definition)
	}
	all := change{epoch, func(*spec.Definition) {}} // by default
	for name, tt := range map[string]struct {
		changes []change // each on top of those before
		want    []string // the runs that are written on 1 April, each with its schedule-skipped
	}{
		"latest":    {[]change{{epoch, func(d *spec.Definition) { d.Missed = spec.MissedLatest }}}, []string{"03-30 07:00 2"}},
		"none":      {[]change{{epoch, func(d *spec.Definition) { d.Missed = spec.MissedNone }}}, nil},
		"all":       {[]change{all}, []string{"01-30 08:00 ", "02-28 08:00 ", "03-30 07:00 "}},
		"rewritten": {[]change{all, {day(2, 28), all.apply}}, []string{"01-30 08:00 ", "02-28 08:00 ", "03-30 07:00 "}},
		"end":       {[]change{all, {epoch, func(d *spec.Definition) { d.End = day(2, 28) }}}, []string{"01-30 08:00 ", "02-28 08:00 "}},
		"zone":      {[]change{all, {day(3, 1), func(d *spec.Definition) { d.Zone = "UTC" }}}, []string{"01-30 08:00 ", "02-28 08:00 ", "03-30 08:00 "}},
		"interval":  {[]change{all, {day(2, 1), func(d *spec.Definition) { d.Months = 2 }}}, []string{"01-30 08:00 ", "03-30 07:00 "}},
		"pause": {
			[]change{all, {day(2, 1), paused}, {day(3, 1), func(d *spec.Definition) { d.Paused = false }}},
			[]string{"01-30 08:00 ", "03-30 07:00 "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := spec.Definition{Name: "a", Target: "t", Months: 1, Zone: "Europe/Berlin", Start: time.Date(2003, 1, 30, 8, 0, 0, 0, time.UTC).UnixMilli()}
			var log []delay.Record
			for i, c := range tt.changes {
				c.apply(&d)
				out := d.Record("")
				log = append(log, delay.Record{Offset: int64(i), Timestamp: c.at, Key: out.Key, Value: out.Value, Headers: out.Headers})
			}
			progress := spec.WrittenRuns{Time: epoch}
			var got []string
			for range 2 { // The second runner adds none.
				table := tableOf(modelLimits, progress, log)
				for table.step != nil || table.begin(day(4, 1), farFuture) {
					for _, r := range table.take(batchRuns).runs {
						at, _ := strconv.ParseInt(string(delay.Find(r.Headers, delay.HeaderScheduleTime)), 10, 64)
						got = append(got, fmt.Sprintf("%s %s", time.UnixMilli(at).UTC().Format("01-02 15:04"), delay.Find(r.Headers, delay.HeaderScheduleSkipped)))
					}
				}
				progress = *table.checkpoint()
			}
			require.Equal(t, tt.want, got)
		})
	}
}

func TestMonthlyScheduleUsesAtMost400BytesBesidesItsDefinition(t *testing.T) {
	const n = 50_000
	live := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	limits := modelLimits
	limits.MaxCount, limits.MaxBytes = n, 1<<30
	zones := []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Tokyo", "Australia/Sydney"}
	before, payload := live(), 0
	table := newTable(limits, "source", spec.WrittenRuns{Time: epoch})
	for i := range n {
		d := spec.Definition{
			Name: "customer-" + strconv.Itoa(i), Target: "billing", Value: make([]byte, 200),
			Months: 1, Zone: zones[i%len(zones)], Start: epoch - int64(i)*100_003, // No two share a timing.
		}
		out := d.Record("")
		require.Nil(t, table.apply(&delay.Record{Offset: int64(i), Timestamp: epoch, Key: out.Key, Value: out.Value, Headers: out.Headers}, epoch))
		payload += d.Size()
	}
	each := (live() - before - payload) / n
	t.Logf("%d bytes for each schedule", each)
	require.LessOrEqual(t, each, 400)
	require.Equal(t, n, table.counts.valid)
}
