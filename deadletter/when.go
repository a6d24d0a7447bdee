package deadletter

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

var errWhen = errors.New("must be an age such as 30m, 1h or 7d, or an RFC 3339 time such as 2026-01-02T15:04:05Z")

// ParseWhen parses an RFC 3339 time, or an age such as 30m or 7d.
func ParseWhen(s string, now time.Time) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, nil
	}
	ago, err := time.ParseDuration(s)
	if days, ok := strings.CutSuffix(s, "d"); ok {
		const day = 24 * time.Hour
		var n uint64
		if n, err = strconv.ParseUint(days, 10, 63); n > math.MaxInt64/uint64(day) {
			err = strconv.ErrRange
		}
		ago = time.Duration(n) * day
	}
	if err != nil || ago < 0 {
		return time.Time{}, fmt.Errorf("is %q: %w", s, errWhen)
	}
	return now.Add(-ago), nil
}
