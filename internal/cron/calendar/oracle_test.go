package calendar_test

import (
	"archive/zip"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/testing/testseed"
)

var allZones = flag.Bool("zones.all", false, "compare every IANA zone with the oracle, not a sample")

// rule is an expression with its meaning written out, so that the oracle does not use the parser.
type rule struct {
	expr    string
	fixed   bool
	matches func(wall time.Time) bool
}

func rules() []rule {
	all := []rule{
		{"* * * * *", false, func(time.Time) bool { return true }},
		{"*/20 * * * *", false, func(w time.Time) bool { return w.Minute()%20 == 0 }},
		{"45 * * * *", false, func(w time.Time) bool { return w.Minute() == 45 }},
		{"10 0-3 * * *", false, func(w time.Time) bool { return w.Minute() == 10 && w.Hour() <= 3 }},
		{"15,45 * * * *", false, func(w time.Time) bool { return w.Minute() == 15 || w.Minute() == 45 }},
		{"10 0-2 * * *", false, func(w time.Time) bool { return w.Minute() == 10 && w.Hour() <= 2 }},
		{"0 */2 * * *", false, func(w time.Time) bool { return w.Minute() == 0 && w.Hour()%2 == 0 }},
		{"15,50 1,2 * * *", true, func(w time.Time) bool {
			return (w.Minute() == 15 || w.Minute() == 50) && (w.Hour() == 1 || w.Hour() == 2)
		}},
		{"0 0 * * SUN", true, func(w time.Time) bool { return w.Minute() == 0 && w.Hour() == 0 && w.Weekday() == time.Sunday }},
		{"30 23 * * SAT", true, func(w time.Time) bool { return w.Minute() == 30 && w.Hour() == 23 && w.Weekday() == time.Saturday }},
	}
	for _, hour := range []int{22, 23, 0, 1, 2, 3, 4} {
		for _, minute := range []int{0, 15, 30, 45, 59} {
			all = append(all, rule{fmt.Sprintf("%d %d * * *", minute, hour), true, func(w time.Time) bool {
				return w.Minute() == minute && w.Hour() == hour
			}})
		}
	}
	return all
}

// oracle watches a wall clock minute by minute, and returns the minutes at which r runs.
// walls has what the clock shows in each minute.
func oracle(r rule, walls []time.Time) []bool {
	runs := make([]bool, len(walls))
	latest := walls[0]
	hourly := strings.Fields(r.expr)[1] == "*"
	for i, wall := range walls {
		runs[i] = r.matches(wall) && (!r.fixed || wall.After(latest))
		for skipped := latest.Add(time.Minute); skipped.Before(wall); skipped = skipped.Add(time.Minute) {
			// What the clock shows when it would have shown skipped.
			shown := skipped.Add(wall.Sub(latest) - time.Minute)
			runsAnyway := hourly || !r.fixed && r.matches(shown)
			runs[i] = runs[i] || r.matches(skipped) && !runsAnyway
		}
		if wall.After(latest) {
			latest = wall
		}
	}
	return runs
}

func TestNextCronRunMatchesReferenceAroundDaylightSaving(t *testing.T) {
	zones := zoneNames(t)
	if !*allZones {
		rand.New(rand.NewPCG(testseed.Get(t), 0)).Shuffle(len(zones), func(i, j int) { zones[i], zones[j] = zones[j], zones[i] })
		// These change at midnight, by half an hour, by two hours, and at 02:45.
		zones = append(zones[:12], "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll", "Pacific/Chatham")
	}
	compared := 0
	for _, name := range zones {
		zone, err := calendar.Zone(name)
		require.NoError(t, err)
		for _, change := range changes(zone) {
			compareAround(t, zone, change)
			compared++
		}
	}
	require.GreaterOrEqual(t, compared, 20)
	t.Logf("%d zones, %d changes, %d expressions", len(zones), compared, len(rules()))
}

// compareAround asks for the next run from every minute near a change, and from every hour in the day before and after.
func compareAround(t *testing.T, zone *time.Location, change time.Time) {
	t.Helper()
	const day = 24 * 60
	minute := func(i int) time.Time { return change.Add(time.Duration(i-day) * time.Minute) }
	walls := make([]time.Time, 3*day)
	for i := range walls {
		local := minute(i).In(zone)
		walls[i] = time.Date(local.Year(), local.Month(), local.Day(), local.Hour(), local.Minute(), 0, 0, time.UTC)
	}
	for _, r := range rules() {
		c, err := calendar.Parse(r.expr, zone.String())
		require.NoError(t, err)
		runs := oracle(r, walls)
		end := minute(len(runs)).UnixMilli()
		want := end
		for i, run := range slices.Backward(runs) {
			if near := i > day-200 && i < day+200; near || i%60 == 0 {
				got, ok := c.Next(minute(i).UnixMilli())
				if !ok || min(got, end) != want {
					t.Fatalf("%q in %s after %s: got %s, want %s", r.expr, zone, minute(i), time.UnixMilli(got).UTC(), time.UnixMilli(want).UTC())
				}
			}
			if run {
				want = minute(i).UnixMilli()
			}
		}
	}
}

// changes returns, to the hour, when the zone's UTC offset changes in 2027 and 2028.
func changes(zone *time.Location) []time.Time {
	var found []time.Time
	for t := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); t.Year() < 2029; t = t.Add(time.Hour) {
		_, before := t.Add(-time.Hour).In(zone).Zone()
		if _, after := t.In(zone).Zone(); after != before {
			found = append(found, t)
		}
	}
	return found
}

// zoneNames lists the database that comes with Go.
func zoneNames(t *testing.T) []string {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	require.NoError(t, err)
	archive, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	require.NoError(t, err)
	defer archive.Close()
	var names []string
	for _, file := range archive.File {
		names = append(names, file.Name)
	}
	return names
}
