// Package human formats counts, rates and durations for people, in the same way for the console and the commands.
package human

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// number converts any numeric type, or a pointer to one, to a float64 for the formatting functions.
func number(value any) float64 {
	switch v := reflect.Indirect(reflect.ValueOf(value)); {
	case v.CanInt():
		return float64(v.Int())
	case v.CanUint():
		return float64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return 0
}

// Count formats a whole number with thousands separators.
func Count(value any) string {
	s := strconv.FormatFloat(number(value), 'f', 0, 64)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Short abbreviates a number to about five characters, such as "1.2 M".
func Short(value any) string {
	switch n := number(value); {
	case n >= 999_500_000:
		return rounded(n/1e9) + " G"
	case n >= 999_500:
		return rounded(n/1e6) + " M"
	case n >= 1000:
		return rounded(n/1e3) + " k"
	default:
		return rounded(n)
	}
}

// Rate formats a number per unit of time. A tiny positive rate is shown as "<0.1", never as 0.
func Rate(value any) string {
	if n := number(value); n > 0 && n < 0.05 {
		return "<0.1"
	}
	return rounded(number(value))
}

func rounded(n float64) string {
	if math.Abs(n) >= 100 {
		return Count(n)
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0")
}

// Plural formats a count with its noun. The plural is the noun with an s, unless it is given.
func Plural(value any, noun string, plural ...string) string {
	switch {
	case number(value) == 1:
	case len(plural) > 0:
		noun = plural[0]
	default:
		noun += "s"
	}
	return Count(value) + " " + noun
}

// Size formats a number of bytes.
func Size(value any) string {
	n := number(value)
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for n >= 1024 && len(units) > 1 {
		n /= 1024
		units = units[1:]
	}
	return rounded(n) + " " + units[0]
}

// Percent formats a fraction from 0 to 1 as a percentage. It rounds down, so that only 1 is shown as 100 %.
func Percent(value any) string { return Count(math.Floor(number(value)*100+1e-9)) + " %" }

// Duration formats the length of d with its two largest units.
func Duration(d time.Duration) string {
	two := func(large, small time.Duration, largeName, smallName string) string {
		s := Count(d/large) + " " + largeName
		if rest := d % large / small; rest > 0 {
			s += " " + Count(rest) + " " + smallName
		}
		return s
	}
	d = d.Abs()
	switch {
	case d >= day:
		return two(day, time.Hour, "d", "h")
	case d >= time.Hour:
		return two(time.Hour, time.Minute, "h", "min")
	case d >= time.Minute:
		return two(time.Minute, time.Second, "min", "s")
	case d >= time.Second:
		return rounded(d.Seconds()) + " s"
	}
	return rounded(float64(d)/float64(time.Millisecond)) + " ms"
}

// Relative formats a distance from now, such as "in 5 min". d is positive for the future.
func Relative(d time.Duration) string {
	if d.Abs() >= 10*time.Minute {
		d = d.Round(time.Minute)
	}
	d = d.Round(time.Second)
	switch {
	case d > 0:
		return "in " + Duration(d)
	case d < 0:
		return Duration(d) + " ago"
	}
	return "now"
}

// List joins the first few names, and counts the rest.
func List(names []string, few int) string {
	if len(names) > few {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
	}
	return strings.Join(names, ", ")
}
