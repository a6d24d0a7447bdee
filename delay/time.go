package delay

import (
	"strings"
	"time"
)

// leastTime is the earliest valid absolute time, in epoch ms (September 2001). A smaller value is
// probably in seconds.
const leastTime = 1_000_000_000_000

const (
	dateLayout = "2006-01-02"
	maxDate    = 80 // bytes
)

// clockLayouts and zoneLayouts are combined to parse RFC 3339 times and the ISO 8601 forms that Java and Python print.
var (
	clockLayouts = [...]string{dateLayout + "T15:04:05", dateLayout + "T15:04"}
	zoneLayouts  = [...]string{"Z07:00", "Z0700", "Z07"}
)

// readTime parses a time header. It guesses the byte order of a binary value, so do not use it for due times.
func readTime(name string, v []byte) (int64, integerKind, *Refusal) {
	return (&numbers{order: eitherOrder}).time(name, v)
}

// time parses a header in epoch ms or RFC 3339. For a number too large for int64 it returns the kind overflow and no Refusal.
func (n *numbers) time(name string, v []byte) (int64, integerKind, *Refusal) {
	at, kind := n.read(name, v)
	if kind != unreadable {
		return at, kind, checkTime(name, at, kind)
	}
	text := n.unpadded(v)
	if n.released || len(text) < len(dateLayout) || len(text) > maxDate || text[4] != '-' {
		return 0, kind, malformed(name + " " + show(v) + n.unreadableWhy(v))
	}
	at, why := readDate(string(text))
	if why != "" {
		return 0, kind, malformed(name + " " + show(v) + why)
	}
	n.Reread = true
	return at, whole, nil
}

// readDate parses an RFC 3339 time to epoch ms, rounded up. For invalid text, the second result explains the problem.
func readDate(text string) (at int64, why string) {
	// Java's ZonedDateTime appends a zone name such as [Europe/Berlin]. Ignore the name: the UTC offset is enough.
	if i := strings.IndexByte(text, '['); i > 0 && strings.HasSuffix(text, "]") {
		text = text[:i]
	}
	text = strings.ToUpper(strings.Replace(text, " ", "T", 1))
	const noZone = " has no time zone: add Z or an offset such as +01:00, or send epoch milliseconds"
	for _, clock := range clockLayouts {
		for _, zone := range zoneLayouts {
			t, err := time.Parse(clock+zone, text)
			if err != nil {
				continue
			}
			at = t.Add(time.Millisecond - 1).UnixMilli()
			if at < leastTime {
				return 0, " is before September 2001: the producer may not have set it"
			}
			return at, ""
		}
		if _, err := time.Parse(clock, text); err == nil {
			return 0, noZone
		}
	}
	if _, err := time.Parse(dateLayout, text); err == nil {
		return 0, " has no time of day and no time zone: write it like " + text + "T09:00:00Z"
	}
	return 0, " is neither epoch milliseconds nor a valid RFC 3339 time such as 2026-12-24T09:00:00Z"
}

func checkTime(name string, n int64, kind integerKind) *Refusal {
	switch {
	case kind == whole && n < 0:
		return malformed(name + " " + decimal(n) + " is negative")
	case kind == whole && n < leastTime:
		return malformed(name + " " + decimal(n) + " is below 10^12: expected are epoch milliseconds, not seconds")
	}
	return nil
}
