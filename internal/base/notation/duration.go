package notation

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var (
	errDuration = errors.New("a duration with a unit, such as 500ms, 30s, 5m, 1h or 90d")
	errCalendar = errors.New("a duration in weeks or smaller units, such as 30d, because months and years vary in length (five minutes are 5m or PT5M)")
	errCapitalM = errors.New("m for minutes or d for days, such as 5m or 30d, because M can mean minutes or months")
	errTooLong  = errors.New("a duration of less than 292 years")
	errSeveral  = errors.New("one duration, with its larger units first, such as 1h 30m")
)

const decimal = `(?:[0-9]+\.?[0-9]*|\.[0-9]+)`

var (
	term = regexp.MustCompile(`^(` + decimal + `) *(\pL*) *`)
	iso  = regexp.MustCompile(`^(?i)P((?:` + decimal + `[YMWD])*)(?:T((?:` + decimal + `[HMS])+))?$`)
)

// unitNames maps other spellings of a unit to Go's units, or to d (days) or w (weeks). Months and years both map to y.
var unitNames = map[string]string{
	"msec": "ms", "millis": "ms", "millisecond": "ms", "milliseconds": "ms",
	"sec": "s", "secs": "s", "second": "s", "seconds": "s",
	"min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"hr": "h", "hrs": "h", "hour": "h", "hours": "h",
	"day": "d", "days": "d", "week": "w", "weeks": "w",
	"mo": "y", "month": "y", "months": "y", "yr": "y", "year": "y", "years": "y",
}

// Duration parses Go's syntax with d (24 hours) and w (7 days), unit names such as "5 minutes",
// and ISO 8601 such as P1DT2H.
func Duration(s string) (time.Duration, error) {
	s = strings.TrimSpace(s)
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	rest, negative := strings.CutPrefix(s, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if m := iso.FindStringSubmatch(rest); m != nil {
		if strings.ContainsAny(m[1], "Mm") {
			return 0, errCalendar
		}
		rest = strings.ToLower(m[1] + m[2])
	}
	var sum time.Duration
	for first := true; first || rest != ""; first = false {
		m := term.FindStringSubmatch(rest)
		if m == nil || m[2] == "" && m[0] != rest { // only a final 0 needs no unit
			return 0, errDuration
		}
		d, err := termDuration(m[1], m[2])
		if err != nil {
			return 0, err
		}
		if d > math.MaxInt64-sum {
			return 0, errTooLong
		}
		sum += d
		rest = rest[len(m[0]):]
	}
	if negative {
		return -sum, nil
	}
	return sum, nil
}

// SingleDuration is like Duration, but refuses a list without its commas, such as "30s 5m", which Duration would add up.
// A term after a space must be less than one unit of the term before it, as in "1h 30m".
func SingleDuration(s string) (time.Duration, error) {
	sum, err := Duration(s)
	if err != nil {
		return 0, err
	}
	below := time.Duration(math.MaxInt64)
	for rest := strings.TrimLeft(strings.TrimSpace(s), "+-"); term.MatchString(rest); {
		m := term.FindStringSubmatch(rest)
		if d, _ := termDuration(m[1], m[2]); d >= below { // Duration has checked each term.
			return 0, errSeveral
		}
		below = math.MaxInt64
		if strings.HasSuffix(m[0], " ") {
			below, _ = termDuration("1", m[2])
		}
		rest = rest[len(m[0]):]
	}
	return sum, nil
}

func termDuration(number, unit string) (time.Duration, error) {
	if unit == "M" {
		return 0, errCapitalM
	}
	unit = strings.ToLower(unit)
	factor := time.Duration(1)
	unit = cmp.Or(unitNames[unit], unit)
	switch unit {
	case "y":
		return 0, errCalendar
	case "w":
		unit = "h"
		factor = 7 * 24
	case "d":
		unit = "h"
		factor = 24
	}
	d, err := time.ParseDuration(number + unit)
	if err != nil {
		if _, err := time.ParseDuration("1" + unit); err != nil {
			return 0, errDuration
		}
	}
	if err != nil || d > math.MaxInt64/factor {
		return 0, errTooLong
	}
	return d * factor, nil
}
