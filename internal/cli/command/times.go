package command

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// minEpochMS matches the scheduler's rule: a smaller number is probably in seconds.
const minEpochMS = 1_000_000_000_000

var errTime = errors.New("must be RFC 3339 (2026-01-02T15:04:05Z), epoch milliseconds, or a time of day (15:04:05)")

// ParseTime parses RFC 3339, epoch milliseconds, or the next occurrence of a local time of day.
func ParseTime(s string, now time.Time) (time.Time, error) {
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		if ms < minEpochMS {
			return time.Time{}, fmt.Errorf("is %q, which is before 2001 as epoch milliseconds: %w", s, errTime)
		}
		return time.UnixMilli(ms), nil
	}
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return ceilMillisecond(t), nil
	}
	if t, ok := TimeOfDay(s, now); ok {
		if !t.After(now) {
			t = t.AddDate(0, 0, 1)
		}
		return ceilMillisecond(t), nil
	}
	return time.Time{}, fmt.Errorf("is %q: %w", s, errTime)
}

// TimeOfDay parses 15:04 or 15:04:05 as a time on the date of now.
func TimeOfDay(s string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04:05", "15:04"} {
		if clock, err := time.Parse(layout, s); err == nil {
			y, m, d := now.Date()
			return time.Date(y, m, d, clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), now.Location()), true
		}
	}
	return time.Time{}, false
}

func ceilMillisecond(t time.Time) time.Time {
	if cut := t.Truncate(time.Millisecond); !cut.Equal(t) {
		return cut.Add(time.Millisecond)
	}
	return t
}

// ParseDelay reads a duration, also in days, and rounds it up to milliseconds.
func ParseDelay(s string) (ms int64, err error) {
	d, err := time.ParseDuration(s)
	if days, ok := strings.CutSuffix(s, "d"); ok {
		var n int64
		n, err = strconv.ParseInt(days, 10, 64)
		const day = 24 * time.Hour
		if err == nil && n > math.MaxInt64/int64(day) {
			err = strconv.ErrRange
		}
		d = time.Duration(n) * day
	}
	if err != nil || d < 0 {
		return 0, fmt.Errorf("is %q, must be a duration such as 500ms, 30s, 5m, 1h or 90d", s)
	}
	return (d + time.Millisecond - 1).Milliseconds(), nil
}
