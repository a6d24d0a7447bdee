package calendar

import (
	"fmt"
	"time"
)

const (
	// shortestMonth is the last day that every month has.
	shortestMonth = 28
	secondsPerDay = 24 * 60 * 60
	// maxOffset is more than any zone's distance from UTC, in seconds.
	maxOffset = secondsPerDay
)

// Interval fires at Start, and then at its local time every so many months or days. Exactly one of the two is set.
type Interval struct {
	Start        time.Time // in the schedule's zone
	Months, Days int
}

// Run returns the time of run number n. Run 0 is at the start. A day that a month lacks becomes its last. As for a cron expression
// with a fixed time, a time that the clocks skip becomes the moment when they change, and one that they repeat is the first.
func (i Interval) Run(n int) time.Time {
	start := i.Start
	if n == 0 {
		return start // It may be the second of two equal local times.
	}
	y, m, d := start.Date()
	m += time.Month(n * i.Months)
	d = min(d, time.Date(y, m+1, 0, 0, 0, 0, 0, time.UTC).Day()) + n*i.Days
	wall := time.Date(y, m, d, start.Hour(), start.Minute(), start.Second(), 0, time.UTC).Unix()
	zone := start.Location()
	for from := wall - maxOffset; ; {
		p := periodAt(zone, from)
		switch at := wall - p.offset; {
		case at < from:
			return time.Unix(from, 0).In(zone)
		case at < p.end:
			return time.Unix(at, int64(start.Nanosecond())).In(zone)
		}
		from = p.end
	}
}

// LastRun returns the largest n for which Run(n) is not after t. t must not be before the start.
func (i Interval) LastRun(t time.Time) int {
	// Begin too late, by more than a change of the clocks can move a run.
	var n int
	if i.Days != 0 {
		n = int((t.Unix()-i.Start.Unix())/secondsPerDay+2) / i.Days
	} else {
		t = t.In(i.Start.Location())
		n = (12*(t.Year()-i.Start.Year()) + int(t.Month()-i.Start.Month()) + 1) / i.Months
	}
	for n > 0 && i.Run(n).After(t) {
		n--
	}
	return n
}

// MayCoincide reports whether two runs in (from, to] may have the same time. If a zone moves across the date line and skips a day,
// that day's run is at the next midnight, where a daily interval can have another.
func (i Interval) MayCoincide(from, to time.Time) bool {
	if i.Days != 1 {
		return false
	}
	_, before := from.In(i.Start.Location()).Zone()
	_, after := to.In(i.Start.Location()).Zone()
	return after-before > secondsPerDay/2
}

// Words says when the interval fires, such as "at 09:00, on day 15 of every month".
func (i Interval) Words() string {
	clock := i.Start.Format("15:04:05.999")
	if i.Start.Second() == 0 && i.Start.Nanosecond() == 0 {
		clock = i.Start.Format("15:04")
	}
	if i.Days != 0 {
		return "at " + clock + ", " + daysWords(i.Start, i.Days)
	}
	return "at " + clock + ", " + monthsWords(i.Start, i.Months)
}

func daysWords(start time.Time, n int) string {
	const date = "2 January 2006"
	switch {
	case n == 1:
		return "every day"
	case n == 7:
		return "every " + start.Weekday().String()
	case n%7 == 0:
		return fmt.Sprintf("on %s, every %d weeks from %s", start.Weekday(), n/7, start.Format(date))
	}
	return fmt.Sprintf("every %d days from %s", n, start.Format(date))
}

func monthsWords(start time.Time, n int) string {
	var months string
	switch {
	case n == 1:
		months = "every month"
	case n == 12:
		months = "every " + start.Month().String()
	case n%12 == 0:
		months = fmt.Sprintf("%s, every %d years from %d", start.Month(), n/12, start.Year())
	default:
		months = fmt.Sprintf("the month, every %d months from %s", n, start.Format("January 2006"))
	}
	text := fmt.Sprintf("on day %d of %s", start.Day(), months)
	if start.Day() > shortestMonth && (n%12 != 0 || start.Month() == time.February) {
		text += ", or on the last day if the month is shorter"
	}
	return text
}
