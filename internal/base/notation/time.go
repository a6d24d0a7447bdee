package notation

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Time is a date, a time of day or both, with or without a zone.
type Time struct {
	wall              time.Time // the date and time of day as written, stored as if in UTC
	hasDate, hasClock bool
	zone              *time.Location // nil: local
	unit              time.Duration  // of the last part of the time of day
}

// Occurrence selects the day of a time without a date.
type Occurrence int

// These values select the day for a time of day without a date. Do not renumber them: if today's time is already past (Next) or
// still ahead (Last), Resolve adds the value as a number of days.
const (
	Today Occurrence = 0  // today in the time's zone, whether past or future; used by filters
	Next  Occurrence = 1  // the first occurrence after now
	Last  Occurrence = -1 // the most recent occurrence
)

var timePattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?(?:(?:^|[Tt]| +)(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?)? *(\S*)$`)

// ReadTime parses RFC 3339 and its shorter forms, such as 2026-12-24, "2026-12-24 10:00" and
// "10:00 Europe/Berlin". It rejects 01/02/2026 and zones such as IST, which have several meanings.
func ReadTime(s string) (t Time, ok bool) {
	m := timePattern.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return t, false
	}
	date := m[1]
	clock := m[2]
	seconds := m[3]
	zone := m[4]
	t.hasDate = date != ""
	t.hasClock = clock != ""
	wall, err := time.Parse(time.DateTime, cmp.Or(date, "2000-01-01")+" "+cmp.Or(clock, "00:00")+cmp.Or(seconds, ":00"))
	if err != nil || !t.hasDate && !t.hasClock {
		return t, false
	}
	t.wall = wall
	switch {
	case seconds == "":
		t.unit = time.Minute
	case len(seconds) == len(":00"):
		t.unit = time.Second
	default:
		t.unit = time.Millisecond
	}
	if zone == "" {
		return t, true
	}
	t.zone = readZone(zone, t.hasClock)
	return t, t.zone != nil
}

// readZone parses a time zone, or returns nil. It accepts a UTC offset such as -10:00 only if afterClock says that a
// time of day came before it. Otherwise 2026-12-24-10:00 would be read as a date in the zone UTC-10.
func readZone(s string, afterClock bool) *time.Location {
	if slices.Contains([]string{"Z", "UTC", "GMT"}, strings.ToUpper(s)) {
		return time.UTC
	}
	for _, layout := range []string{"-07:00", "-0700", "-07"} {
		if t, err := time.Parse(layout, s); err == nil && afterClock {
			_, offset := t.Zone()
			return time.FixedZone("", offset)
		}
	}
	if zone, err := time.LoadLocation(s); err == nil && strings.Contains(s, "/") {
		return zone
	}
	return nil
}

// Local reports whether t has no zone.
func (t Time) Local() bool { return t.zone == nil }

// HasDate reports whether t has a date.
func (t Time) HasDate() bool { return t.hasDate }

// HasClock reports whether t has a time of day.
func (t Time) HasClock() bool { return t.hasClock }

// Resolve returns the instant that t means. The argument now supplies the local zone and the current day. Resolve
// fails if daylight saving skips or repeats the time.
func (t Time) Resolve(now time.Time, which Occurrence) (time.Time, error) {
	zone := cmp.Or(t.zone, now.Location())
	wall := t.wall
	if !t.hasDate {
		y, m, d := now.In(zone).Date()
		wall = time.Date(y, m, d, wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), time.UTC)
		if early, late := readings(wall, zone); which == Next && !late.After(now) || which == Last && early.After(now) {
			wall = wall.AddDate(0, 0, int(which))
		}
	}
	early, late := readings(wall, zone)
	switch exists := shows(early, wall); {
	case early.Equal(late), exists && !t.hasClock:
		return early, nil
	case !t.hasClock: // daylight saving skips midnight on this date, so the day begins when the clocks change
		return late, nil
	case exists:
		return time.Time{}, fmt.Errorf("a time with an offset, because daylight saving repeats it: write %s or %s", early.Format(time.RFC3339), late.Format(time.RFC3339))
	}
	return time.Time{}, fmt.Errorf("a time that exists, but daylight saving skips it: write %s or %s", early.Format(time.RFC3339), late.Format(time.RFC3339))
}

// End returns the end of the day, minute, second or millisecond that t names. start is the result of Resolve.
func (t Time) End(start time.Time) time.Time {
	if t.hasClock {
		return start.Add(t.unit)
	}
	t.wall = t.wall.AddDate(0, 0, 1)
	end, _ := t.Resolve(start, Today) // A date alone always resolves.
	return end
}

// readings returns the two instants that a wall-clock time can mean in a zone. They are equal unless a change of the
// UTC offset, such as daylight saving, skips or repeats that time.
func readings(wall time.Time, zone *time.Location) (early, late time.Time) {
	read := func(days int) time.Time {
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		return wall.Add(-time.Duration(offset) * time.Second).In(zone)
	}
	early = read(-1)
	late = read(1)
	if late.Before(early) {
		early, late = late, early
	}
	earlyOK := shows(early, wall)
	lateOK := shows(late, wall)
	switch {
	case earlyOK && !lateOK:
		return early, early
	case lateOK && !earlyOK:
		return late, late
	}
	return early, late
}

// shows reports whether the instant t has the given wall-clock date and time in t's own zone.
func shows(t, wall time.Time) bool {
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second).Equal(wall)
}
