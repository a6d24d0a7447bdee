package spec

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/testing/testseed"
)

func TestCalendarDaysKeepTheStartsLocalTime(t *testing.T) {
	const daily = "1 calendar day"
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, tt := range []struct {
		every, zone string
		runs        []string // the first is the start
	}{
		{"1 calendar week", "Europe/Berlin", []string{"2027-10-25T00:00:00+02:00", "2027-11-01T00:00:00+01:00"}},
		{"7d", "Europe/Berlin", []string{"2027-10-25T00:00:00+02:00", "2027-10-31T23:00:00+01:00"}}, // In a record, it is elapsed time.
		{"30 calendar days", "UTC", []string{"2028-01-31T12:00:00Z", "2028-03-01T12:00:00Z", "2028-03-31T12:00:00Z"}},
		{daily, "Europe/Berlin", []string{"2027-03-27T02:30:15.5+01:00", "2027-03-28T03:00:00+02:00", "2027-03-29T02:30:15.5+02:00"}},
		{daily, "Europe/Berlin", []string{"2027-10-30T02:30:00+02:00", "2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00"}},
		{daily, "Europe/Berlin", []string{"2027-10-31T02:30:00+01:00", "2027-11-01T02:30:00+01:00"}},
		// Samoa skipped 30 December 2011.
		{daily, "Pacific/Apia", []string{"2011-12-29T09:00:00-10:00", "2011-12-31T00:00:00+14:00", "2011-12-31T09:00:00+14:00"}},
		{daily, "Pacific/Apia", []string{"2011-12-28T00:00:00-10:00", "2011-12-29T00:00:00-10:00", "2011-12-31T00:00:00+14:00", "2012-01-01T00:00:00+14:00"}},
	} {
		var runs []int64
		for _, text := range tt.runs {
			run, err := time.Parse(time.RFC3339Nano, text)
			require.NoError(t, err)
			runs = append(runs, run.UnixMilli())
		}
		requireRuns(t, rng, boundedBy(runs, tt.every, tt.zone), runs)
	}
}

func boundedBy(runs []int64, every, zone string) string {
	return fmt.Sprintf("schedule-every=%s;schedule-zone=%s;schedule-start=%d;schedule-end=%d", every, zone, runs[0], runs[len(runs)-1])
}

func TestCalendarDaysMatchAReferenceInZonesWithOddRules(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	skipped := 0
	for _, name := range oddZones {
		zone, err := calendar.Zone(name)
		require.NoError(t, err)
		for range 40 {
			days := []int{1, 1, 1, 2, 7, 30, 365}[rng.IntN(7)]
			start := startNearAChange(rng, zone, 0, days*rng.IntN(4))
			runs := []int64{start.UnixMilli()}
			for n := 1; n < 6; n++ {
				run := whenClockReaches(wallOf(start).AddDate(0, 0, n*days), zone)
				runs = append(runs, run.UnixMilli())
				if run.Format(time.TimeOnly) != start.Format(time.TimeOnly) {
					skipped++
				}
			}
			requireRuns(t, rng, boundedBy(runs, fmt.Sprint(days, " calendar days"), name), slices.Compact(runs))
		}
	}
	require.GreaterOrEqual(t, skipped, 10, "too few runs fell in a skipped hour")
}

func TestCalendarDaysEndWithTheYear9999(t *testing.T) {
	timing := monthly(t, "1 calendar day", "9599-12-31T12:00:00Z", "Europe/Berlin")
	total, last := timing.Between(math.MinInt64, math.MaxInt64, 1)
	require.EqualValues(t, 1+400*365+97, total)
	require.Equal(t, "9999-12-31T12:00:00Z", time.UnixMilli(last[0]).UTC().Format(time.RFC3339))
}

func TestCalendarDaysDifferByZoneAndFromElapsedTime(t *testing.T) {
	const start = "2027-01-30T08:00:00Z"
	week := monthly(t, "7 calendar days", start, "Europe/Berlin")
	require.True(t, week.Equal(monthly(t, "1 calendar week", start, "Europe/Berlin")))
	require.False(t, week.Equal(monthly(t, "7 calendar days", start, "UTC")))
	require.False(t, week.Equal(monthly(t, "8 calendar days", start, "Europe/Berlin")))
	require.False(t, week.Equal(monthly(t, "7d", start, "Europe/Berlin")))
	require.Equal(t, 7, week.Definition().Days)
}

func TestCalendarDaysHaveTheDefaultsOfLongIntervals(t *testing.T) {
	day := monthly(t, "1 calendar day", "2027-01-30T08:00:00Z", "Europe/Berlin")
	require.Equal(t, 24*time.Hour, day.Interval())
	require.Equal(t, MissedAll, day.Missed())
}

func TestCalendarDaysInWords(t *testing.T) {
	for days, want := range map[int]string{
		1:  "at 00:00, every day",
		7:  "at 00:00, every Monday",
		14: "at 00:00, on Monday, every 2 weeks from 1 March 2027",
		30: "at 00:00, every 30 days from 1 March 2027",
	} {
		require.Equal(t, want, monthly(t, fmt.Sprint(days, " calendar days"), "2027-02-28T23:00:00Z", "Europe/Berlin").Words())
	}
}
