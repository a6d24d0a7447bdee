package notation

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	fullDay = 24 * time.Hour
	// maxMonths and maxDays are the limit of a time.Duration.
	maxMonths = 292*12 - 1
	maxDays   = int64(math.MaxInt64 / fullDay)
)

var (
	errMonths    = errors.New("one or more whole months or years without a smaller unit, such as 1mo, 18mo or 1y")
	errDays      = errors.New("one or more whole days or weeks, such as 7 calendar days")
	errIntervalM = errors.New("m for minutes or mo for months, such as 1m or 1mo, because M can mean either")
)

// Both patterns capture the years, and then the months.
var (
	monthWords = regexp.MustCompile(`^(?i)\+?(?:([0-9]+) *(?:y|yr|years?) *)?(?:([0-9]+) *(?:mo|months?))?$`)
	monthsISO  = regexp.MustCompile(`^(?i)\+?P(?:([0-9]+)Y)?(?:([0-9]+)M)?$`)
)

var (
	// calendarDays captures the number, and then the unit. Releases without calendar days refuse its second word.
	calendarDays = regexp.MustCompile(`^(?i)(.*?) *calendar[ _-]*(day|week)s?$`)
	daysAndWeeks = regexp.MustCompile(`^(?i)\+?P?(?:[0-9.]+ *(?:d|w|days?|weeks?) *)+$`)
)

// Interval parses either whole months and years, such as 1mo, "2 years" or P1Y2M, or a Duration. The other result is 0.
func Interval(s string) (months int, d time.Duration, err error) {
	d, err = Duration(s)
	switch {
	case errors.Is(err, errCapitalM):
		return 0, 0, errIntervalM
	case errors.Is(err, errCalendar):
		months, err = readMonths(strings.TrimSpace(s))
	}
	return months, d, err
}

func readMonths(s string) (int, error) {
	m := monthWords.FindStringSubmatch(s)
	if m == nil {
		m = monthsISO.FindStringSubmatch(s)
	}
	if m == nil {
		return 0, errMonths
	}
	years, yearsErr := strconv.ParseInt(cmp.Or(m[1], "0"), 10, 32)
	months, monthsErr := strconv.ParseInt(cmp.Or(m[2], "0"), 10, 32)
	months += 12 * years
	switch {
	case yearsErr != nil, monthsErr != nil, months > maxMonths:
		return 0, errTooLong
	case months == 0:
		return 0, errMonths
	}
	return int(months), nil
}

// FormatMonths returns a number of months as Interval reads it.
func FormatMonths(months int) string { return strconv.Itoa(months) + "mo" }

// CalendarDays parses days that follow a zone's clock, such as "7 calendar days" or "2 calendar weeks". For any other kind of
// interval it returns 0 and no error. That includes 7d, which is a Duration.
func CalendarDays(s string) (int, error) {
	m := calendarDays.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return 0, nil
	}
	days, err := strconv.ParseInt(m[1], 10, 32) // It returns the nearest value if the number is out of range.
	if strings.EqualFold(m[2], "week") {
		days *= 7
	}
	switch {
	case days > maxDays:
		return 0, errTooLong
	case err != nil, days < 1:
		return 0, errDays
	}
	return int(days), nil
}

// FormatCalendarDays returns a number of days as CalendarDays reads it.
func FormatCalendarDays(days int) string {
	if days == 1 {
		return "1 calendar day"
	}
	return strconv.Itoa(days) + " calendar days"
}

// WholeDays returns the days of a Duration that is written in days and weeks alone, such as 7d, "2 weeks" or P30D. For any other
// text, such as 24h or 1.5d, it returns 0.
func WholeDays(s string) int {
	if !daysAndWeeks.MatchString(strings.TrimSpace(s)) {
		return 0
	}
	d, err := Duration(s)
	if err != nil || d%fullDay != 0 {
		return 0
	}
	return int(d / fullDay)
}
