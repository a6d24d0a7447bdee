package spec

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/testing/testseed"
)

func monthly(t *testing.T, every, start, zone string) *Timing {
	return timing(t, fmt.Sprintf("schedule-every=%s;schedule-start=%s;schedule-zone=%s", every, start, zone))
}

func TestMonthsKeepTheStartsDayAndLocalTime(t *testing.T) {
	for name, tt := range map[string]struct {
		every, zone string
		runs        []string // the first is the start
	}{
		"short month":      {"1mo", "Europe/Berlin", []string{"2027-01-30T09:00:00+01:00", "2027-02-28T09:00:00+01:00", "2027-03-30T09:00:00+02:00"}},
		"another UTC day":  {"1mo", "Europe/Berlin", []string{"2027-03-01T00:00:00+01:00", "2027-04-01T00:00:00+02:00"}},
		"from a last day":  {"1mo", "UTC", []string{"2027-02-28T00:00:00Z", "2027-03-28T00:00:00Z"}},
		"quarters":         {"3 months", "UTC", []string{"2027-08-31T23:59:59.999Z", "2027-11-30T23:59:59.999Z", "2028-02-29T23:59:59.999Z", "2028-05-31T23:59:59.999Z"}},
		"leap day":         {"2y", "UTC", []string{"2096-02-29T00:00:00Z", "2098-02-28T00:00:00Z", "2100-02-28T00:00:00Z", "2102-02-28T00:00:00Z", "2104-02-29T00:00:00Z"}},
		"skipped hour":     {"1mo", "Europe/Berlin", []string{"2027-02-28T02:30:15.5+01:00", "2027-03-28T03:00:00+02:00", "2027-04-28T02:30:15.5+02:00"}},
		"doubled hour":     {"1mo", "Europe/Berlin", []string{"2027-08-31T02:30:00+02:00", "2027-09-30T02:30:00+02:00", "2027-10-31T02:30:00+02:00", "2027-11-30T02:30:00+01:00"}},
		"start is doubled": {"1mo", "Europe/Berlin", []string{"2027-10-31T02:30:00+01:00", "2027-11-30T02:30:00+01:00"}},
		"skipped day":      {"1mo", "Pacific/Apia", []string{"2011-11-30T09:00:00-10:00", "2011-12-31T00:00:00+14:00", "2012-01-30T09:00:00+14:00"}},
	} {
		timing := monthly(t, tt.every, tt.runs[0], tt.zone)
		var at int64
		for _, want := range tt.runs {
			at, _ = timing.Next(at)
			require.Equal(t, want, time.UnixMilli(at).In(timing.zone).Format(time.RFC3339Nano), name)
		}
	}
}

func TestMonthsEndWithTheYear9999(t *testing.T) {
	timing := monthly(t, "1mo", "2002-01-31T12:00:00Z", "UTC")
	total, last := timing.Between(math.MinInt64, math.MaxInt64, 1)
	require.EqualValues(t, 12*(10_000-2002), total)
	require.Equal(t, "9999-12-31T12:00:00Z", utc(last[0]))
	_, ok := timing.Next(last[0])
	require.False(t, ok)
}

func TestZoneIsASettingOfMonthsButNotOfADuration(t *testing.T) {
	const start = "2027-01-30T08:00:00Z"
	require.True(t, monthly(t, "1y", start, "Europe/Berlin").Equal(monthly(t, "12mo", start, "Europe/Berlin")))
	require.False(t, monthly(t, "1mo", start, "Europe/Berlin").Equal(monthly(t, "1mo", start, "UTC")))
	require.False(t, monthly(t, "1mo", start, "UTC").Equal(monthly(t, "2mo", start, "UTC")))
	require.True(t, monthly(t, "30d", start, "Europe/Berlin").Equal(monthly(t, "30d", start, "")))
}

func TestMonthsInWords(t *testing.T) {
	const short = ", or on the last day if the month is shorter"
	for _, tt := range [][3]string{
		{"1mo", "2027-02-28T23:00:00Z", "at 00:00, on day 1 of every month"},
		{"1mo", "2027-01-30T08:00:07.25Z", "at 09:00:07.25, on day 30 of every month" + short},
		{"3mo", "2027-01-28T08:00:00Z", "at 09:00, on day 28 of the month, every 3 months from January 2027"},
		{"1y", "2027-01-31T08:00:00Z", "at 09:00, on day 31 of every January"},
		{"2y", "2028-02-29T08:00:00Z", "at 09:00, on day 29 of February, every 2 years from 2028" + short},
		{"30d", "2027-01-30T08:00:00Z", ""},
	} {
		require.Equal(t, tt[2], monthly(t, tt[0], tt[1], "Europe/Berlin").Words())
	}
}

// wallOf returns what a clock in t's zone shows, as a time in UTC.
func wallOf(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// referenceRun watches the zone's clock until it has reached the day and time of start, the given number of months later.
func referenceRun(start time.Time, months int) time.Time {
	if months == 0 {
		return start
	}
	day := time.Date(start.Year(), start.Month()+time.Month(months), 1, start.Hour(), start.Minute(), start.Second(), start.Nanosecond(), time.UTC)
	for day.Day() < start.Day() && day.AddDate(0, 0, 1).Month() == day.Month() {
		day = day.AddDate(0, 0, 1)
	}
	return whenClockReaches(day, start.Location())
}

// whenClockReaches returns the first instant at which the zone's clock shows day, which is given in UTC, or a later time.
func whenClockReaches(day time.Time, zone *time.Location) time.Time {
	const tick = time.Minute // Clocks change only at whole minutes.
	for at := day.Add(-15 * time.Hour).Truncate(tick).In(zone); ; at = at.Add(tick) {
		if left := day.Sub(wallOf(at)); left < tick {
			return at.Add(max(left, 0))
		}
	}
}

// startNearAChange returns a start whose run, after the given number of months and days, is often near a change of the zone's clocks.
func startNearAChange(rng *rand.Rand, zone *time.Location, months, days int) time.Time {
	year := []int{2010, 2011, 2018, 2027, 2040, 2088}[rng.IntN(6)]
	near := time.Date(year, 1, 1, rng.IntN(366*24), 0, 0, 0, zone)
	if _, change := near.ZoneBounds(); !change.IsZero() && rng.IntN(5) > 0 {
		near = change
	}
	shift := time.Duration(rng.IntN(17)-8) * 15 * time.Minute
	shift += []time.Duration{0, 0, -time.Millisecond, 7250 * time.Millisecond}[rng.IntN(4)]
	if months+days == 0 {
		return near.Add(shift)
	}
	w := wallOf(near.Add(-time.Second)).Add(time.Second + shift)
	return time.Date(w.Year(), w.Month()-time.Month(months), w.Day()-days, w.Hour(), w.Minute(), w.Second(), w.Nanosecond(), zone)
}

var oddZones = []string{
	"UTC", "Europe/Berlin", "Australia/Lord_Howe", "Pacific/Apia", "America/Sao_Paulo", "Asia/Kathmandu", "Africa/Casablanca", "Europe/Dublin",
	"Antarctica/Troll", "America/St_Johns", "America/Havana", "Pacific/Chatham", "Pacific/Kiritimati", "America/Nuuk",
}

func TestMonthsMatchAReferenceInZonesWithOddRules(t *testing.T) {
	const count = 6
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	skipped := 0
	for _, name := range oddZones {
		zone, err := calendar.Zone(name)
		require.NoError(t, err)
		for range 40 {
			months := []int{1, 1, 2, 3, 7, 12, 24}[rng.IntN(7)]
			start := startNearAChange(rng, zone, months*rng.IntN(4), 0)
			var runs []int64
			for n := range count {
				run := referenceRun(start, n*months)
				runs = append(runs, run.UnixMilli())
				if run.Format(time.TimeOnly) != start.Format(time.TimeOnly) {
					skipped++
				}
			}
			headers := fmt.Sprintf("schedule-every=%dmo;schedule-zone=%s;schedule-start=%d;schedule-end=%d", months, name, runs[0], runs[count-1])
			requireRuns(t, rng, headers, runs)
		}
	}
	require.GreaterOrEqual(t, skipped, 10, "too few runs fell in a skipped hour")
}

// requireRuns asks about times at, next to and between the runs.
func requireRuns(t *testing.T, rng *rand.Rand, headers string, runs []int64) {
	timing := timing(t, headers)
	var at int64
	for _, want := range runs {
		at, _ = timing.Next(at)
		require.Equal(t, want, at, headers)
	}
	_, more := timing.Next(at)
	require.False(t, more, headers)

	pick := func() int64 {
		const hour = 3_600_000
		return runs[rng.IntN(len(runs))] + []int64{-1, 0, 1, rng.Int64N(4*hour) - 2*hour, rng.Int64N(2000*hour) - 1000*hour}[rng.IntN(5)]
	}
	for range 20 {
		after, upTo, keep := pick(), pick(), rng.IntN(3)
		var want []int64
		for _, run := range runs {
			if run > after && run <= upTo {
				want = append(want, run)
			}
		}
		total, kept := timing.Between(after, upTo, keep)
		last, found := timing.Last(after, upTo)
		about := fmt.Sprint(headers, " in ", after, upTo)
		require.EqualValues(t, len(want), total, about)
		require.Equal(t, fmt.Sprint(want[max(len(want)-keep, 0):]), fmt.Sprint(kept), about)
		require.Equal(t, want != nil, found, about)
		if found {
			require.Equal(t, want[len(want)-1], last, about)
		}
	}
}
