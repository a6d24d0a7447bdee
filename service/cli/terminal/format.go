package terminal

import (
	"fmt"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/cluster/preflight"
)

// Timestamp formats t in local time, with milliseconds.
func Timestamp(t time.Time) string { return t.Local().Format("2006-01-02T15:04:05.000Z07:00") }

// When formats a time, and how long before or after now it is. It returns "" for the zero time.
func When(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return Timestamp(t) + ", " + Relative(t.Sub(now))
}

// Relative formats an offset from now, such as "in 5s" or "2s ago".
func Relative(d time.Duration) string {
	switch {
	case d > 0:
		return "in " + Duration(d)
	case d > -time.Millisecond:
		return "now"
	}
	return Duration(-d) + " ago"
}

// Duration formats d with about three significant digits.
func Duration(d time.Duration) string {
	if d >= 24*time.Hour {
		return fmt.Sprintf("%.1f days", d.Hours()/24)
	}
	return preflight.Long(d)
}

// Count formats n with a noun in the singular or plural.
func Count(n int, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}

// Rate formats a limit in records per second; 0 is unlimited.
func Rate(rate float64) string {
	if rate == 0 {
		return "unlimited rate"
	}
	return notation.FormatPerSecond(rate)
}
