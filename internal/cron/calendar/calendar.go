// Package calendar finds the instants at which a cron expression, or an interval of months or days, fires in a time zone.
//
// The cron library only evaluates wall-clock values, as if they were UTC. This package maps them
// to instants, because the library's own mapping repeats a run when clocks go back and misses
// one when they go forward at midnight.
//
// Parse reads stored schedules, so neither what it accepts nor its errors may change. Translate and Review deal with the other
// cron dialects before a schedule is written.
package calendar

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines and images without zone files

	cron "github.com/netresearch/go-cron"
)

const (
	// searchYears is how far ahead the next run is searched for. It covers the rarest day that cron can express, a
	// fifth Monday in February.
	searchYears = 40
	// maxLength limits a cron expression, in bytes. It bounds parsing time and the size of error messages, which quote
	// the expression.
	maxLength = 256
)

var parser = cron.MustNewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow |
	cron.DomL | cron.DomW | cron.DowNth | cron.DowLast).WithMaxSearchYears(searchYears)

var descriptors = map[string]string{
	"@yearly":   "0 0 1 1 *",
	"@annually": "0 0 1 1 *",
	"@monthly":  "0 0 1 * *",
	"@weekly":   "0 0 * * 0",
	"@daily":    "0 0 * * *",
	"@midnight": "0 0 * * *",
	"@hourly":   "0 * * * *",
}

// Cron is a cron expression in a time zone. It is immutable.
type Cron struct {
	wall cron.Schedule
	zone *time.Location
	// fixed is set if the expression names fixed times of day: its second, minute and hour fields have no wildcard, range or step.
	// Such an expression fires only once at a time that daylight saving repeats.
	fixed bool
	// hourly is set if the expression fires in every hour of the day.
	hourly bool
	// mayBeQuartz is set if the expression has Quartz's form. It does not affect the times.
	mayBeQuartz bool
}

// Parse reads an expression of five fields, six with leading seconds, or a descriptor such as
// @daily. An empty zone is UTC.
func Parse(expr, zone string) (*Cron, error) {
	location, err := Zone(zone)
	if err != nil {
		return nil, err
	}
	fields, err := split(expr)
	if err != nil {
		return nil, err
	}
	clock := fields[:len(fields)-3]
	date := fields[len(fields)-3:]
	wall, err := parser.Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, fmt.Errorf("cron expression %q: %w", expr, err)
	}
	day := date[0]
	weekday := date[2]
	if restricts(day) && restricts(weekday) {
		return nil, fmt.Errorf("cron expression %q is ambiguous: some dialects run on day %s or weekday %s, others only when both match: put * in one of the two fields",
			expr, day, weekday)
	}
	if wall.Next(time.Unix(0, 0).UTC()).IsZero() {
		return nil, fmt.Errorf("cron expression %q never fires: its months have no such day", expr)
	}
	fixed := !strings.ContainsAny(strings.Join(clock, ""), "*?-/")
	s, ok := wall.(*cron.SpecSchedule)
	hourly := ok && isAll(hour, values(hour, s.Hour))
	return &Cron{wall: wall, zone: location, fixed: fixed, hourly: hourly, mayBeQuartz: fieldsOf(fields).mayBeQuartz()}, nil
}

// split returns the five or six fields of an expression.
func split(expr string) ([]string, error) {
	if len(expr) > maxLength {
		return nil, fmt.Errorf("cron expression has %d bytes: use at most %d", len(expr), maxLength)
	}
	expanded, isDescriptor := descriptors[strings.ToLower(strings.TrimSpace(expr))]
	fields := strings.Fields(expr)
	switch {
	case isDescriptor:
		return strings.Fields(expanded), nil
	case strings.Contains(expr, "="):
		return nil, fmt.Errorf("cron expression %q sets a variable: give the time zone separately", expr)
	case strings.Contains(expr, "@"):
		return nil, fmt.Errorf("cron expression %q is not @yearly, @monthly, @weekly, @daily or @hourly: use one of those, five fields, or an interval", expr)
	case len(fields) != 5 && len(fields) != 6:
		return nil, fmt.Errorf("cron expression %q has %d fields: give minute, hour, day, month and weekday, optionally after seconds", expr, len(fields))
	}
	return fields, nil
}

func restricts(field string) bool { return field != "*" && field != "?" }

var (
	// zoneName matches IANA zone names. It rejects the files in a zoneinfo directory that differ between machines,
	// such as localtime.
	zoneName = regexp.MustCompile(`^[A-Z][\w+-]{0,30}(/[A-Z][\w+-]{0,30}){0,2}$`)
	// zones caches a *time.Location by name. Each takes a few kilobytes, so schedules share them.
	zones sync.Map
)

// Zone returns the IANA time zone of that name. An empty name is UTC.
func Zone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	cached, _ := zones.Load(name)
	if location, ok := cached.(*time.Location); ok {
		return location, nil
	}
	if name != "Local" && zoneName.MatchString(name) {
		if location, err := time.LoadLocation(name); err == nil {
			zones.Store(name, location)
			return location, nil
		}
	}
	return nil, fmt.Errorf("time zone %.64q is unknown: use an IANA name, such as Europe/Berlin", name)
}

// Zone returns the zone of the expression.
func (c *Cron) Zone() *time.Location { return c.zone }

// Next returns the first run after the given time. Both are in epoch milliseconds.
//
// A wall-clock time that daylight saving skips runs at the moment when the clocks change, if at all (see runsAtJump). A time that
// occurs twice runs only the first time if the expression names fixed times of day, and otherwise both times.
func (c *Cron) Next(afterMillis int64) (millis int64, ok bool) {
	// Each iteration searches one period with a constant UTC offset, starting one second after last.
	last := time.UnixMilli(afterMillis).Unix()
	for current := periodAt(c.zone, last); ; {
		from := last + current.offset
		if c.fixed {
			from = max(from, c.latestWallBefore(current))
		}
		wall := c.nextWall(from)
		if wall == farFuture {
			return 0, false
		}
		if at := wall - current.offset; at < current.end {
			return at * 1000, true
		}
		following := periodAt(c.zone, current.end)
		if c.runsAtJump(wall, current, following) {
			return current.end * 1000, true
		}
		last = current.end - 1
		current = following
	}
}

// runsAtJump reports whether the clocks jump forward over a run, at the wall-clock time wall or later, that is made up for when they
// jump. A recurring time is not if the expression fires at the same instant by the new clocks: 02:09 in winter is 03:09 in summer.
func (c *Cron) runsAtJump(wall int64, before, after period) bool {
	if c.hourly {
		return false
	}
	for wall < before.end+after.offset {
		sameInstant := wall + after.offset - before.offset
		if c.fixed || c.nextWall(sameInstant-1) != sameInstant {
			return true
		}
		wall = c.nextWall(wall)
	}
	return false
}

// nextWall returns the first wall-clock time of the expression after the given one, or farFuture.
func (c *Cron) nextWall(after int64) int64 {
	next := c.wall.Next(time.Unix(after, 0).UTC())
	if next.IsZero() {
		return farFuture
	}
	return next.Unix()
}

// period is a range of epoch seconds, [start, end), in which a zone's UTC offset is constant.
type period struct{ start, end, offset int64 }

// farFuture is later than any run. An offset can be added to it without overflow.
const farFuture = 1 << 62

func periodAt(zone *time.Location, second int64) period {
	t := time.Unix(second, 0).In(zone)
	_, offset := t.Zone()
	start, end := t.ZoneBounds()
	p := period{start: start.Unix(), end: end.Unix(), offset: int64(offset)}
	switch {
	case end.IsZero():
		p.end = farFuture
	case p.end <= second:
		// Work around time.Time.ZoneBounds: after the last transition listed in a zone's file, it ends a leap year one day early.
		p.end += 24 * 60 * 60
	}
	return p
}

// latestWallBefore returns the zone's wall-clock time one second before p began, as if it were epoch seconds in UTC.
func (c *Cron) latestWallBefore(p period) int64 {
	_, offset := time.Unix(p.start-1, 0).In(c.zone).Zone()
	return p.start - 1 + int64(offset)
}
